#include "engine/delivery/reports/error_report.h"

#include "engine/delivery/reports/retry_copies.h"
#include "engine/reports.h"
#include "engine/store/append.h"
#include "engine/store/find.h"
#include "engine/store/lineage.h"
#include "engine/store/read.h"
#include "engine/store/story.h"
#include "model/stacktrace/trace.h"

static bool is_letter_in_flight(const struct engine *e, const struct slot *s) {
    return slot_is_letter_copy(s, slot_letter(&e->st, s));
}

bool error_find_specific(struct engine *e, const struct slot *s, bool is_fatal,
                         struct record_event *ret) {
    const struct extra *x = slot_extra(&e->st, s);
    bool keeps_error = is_fatal && is_letter_in_flight(e, s) && !failure_is_shared(&e->st, s);
    if (!x->error || (x->error != x->history && !keeps_error))
        return false;
    size_t bytes;
    read_event(e, x->error, &e->facts, ret, &bytes);
    return keeps_error || error_is_attached(ret);
}

struct span error_version(struct engine *e, const struct slot *s, struct buf *storage) {
    const uint64_t position = slot_extra(&e->st, s)->error;
    struct record_event failure = {0};
    size_t bytes;
    if (position)
        read_event(e, position, storage, &failure, &bytes);
    return failure.worker_version.n > 0 ? failure.worker_version
                                        : read_claim(e, position, storage).worker_version;
}

struct record_event error_of_report(struct engine *e, const struct error_report *r) {
    return (struct record_event){
        .worker = span_cut_utf8(r->worker, LIMIT_WORKER),
        .worker_version = span_cut_utf8(r->worker_version, LIMIT_WORKER),
        .error_class = span_cut_utf8(r->error_class, LIMIT_ERROR_CLASS),
        .error = span_cut_utf8(r->error.n > 0 ? r->error : r->error_class, LIMIT_ERROR),
        .detail = trace_fit(r->detail, LIMIT_DETAIL, &e->detail),
        .fingerprint = span_cut_utf8(r->fingerprint, LIMIT_FINGERPRINT)};
}

enum err error_attach(struct engine *e, int64_t now, const struct slot *s,
                      const struct record_event *error) {
    struct record_history line = {.id = s->id, .is_error = true, .event = *error};
    line.event.event = EVENT_FAILED;
    line.event.attempt = (uint32_t)s->deliveries;
    line.event.at = now;
    line.event.previous = slot_extra(&e->st, s)->history;
    struct record_event replaced;
    if (error_find_specific(e, s, false, &replaced))
        line.event.previous = replaced.previous;
    size_t bytes = state_bytes(&(struct record_state){.event = line.event});
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    uint64_t position;
    log_frame_begin(e->log, bytes);
    append_history(e, &line, &position);
    log_frame_end(e->log);
    story_note(e, s);
    retry_copies_open(e, now);
    retry_copies_note_report(e, now, s, error->at != 0 ? error->at : now);
    return OK;
}

bool engine_sole_delivery(const struct engine *e, struct span queue, struct delivery_ref *ret) {
    const struct queue *q = queue_in_use(&e->st, queue);
    const uint32_t i =
        q && q->count[STATE_PROCESSING] == 1 ? set_first(&e->st, q, SET_PROCESSING) : 0;
    if (i == 0)
        return false;
    const struct slot *s = slot_at(&e->st, i);
    *ret = (struct delivery_ref){s->id, (uint32_t)s->deliveries, current_lease_origin(e)};
    return true;
}

enum err engine_attach_error(struct engine *e, int64_t now, struct delivery_ref delivery,
                             const struct error_report *report) {
    uint32_t i;
    const enum err err = find_message(e, report->queue, delivery.id, &i);
    if (err != OK)
        return err;
    const struct slot *s = slot_at(&e->st, i);
    if (s->state != STATE_PROCESSING || s->deliveries != delivery.lease ||
        !lease_origin_fits(e, s, delivery.origin))
        return ERR_STALE_LEASE;
    if (is_letter_in_flight(e, s))
        return ERR_WRONG_STATE;
    const struct record_event error = error_of_report(e, report);
    return error_attach(e, now, s, &error);
}
