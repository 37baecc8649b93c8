#include "engine/delivery/reports/error_report.h"

#include "engine/admin/engine.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/masking.h"
#include "engine/reports.h"
#include "engine/schemas.h"
#include "engine/store/append.h"
#include "engine/store/envelopes.h"
#include "engine/store/letter_source.h"
#include "engine/store/lineage.h"
#include "engine/store/story.h"
#include "model/fingerprint/group_by.h"
#include "model/policy/policy_extensions.h"
#include "model/stacktrace/trace.h"

bool error_is_attached(const struct record_event *line) {
    return line->event == EVENT_FAILED && line->next_at == 0;
}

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
    return OK;
}

bool engine_sole_delivery(const struct engine *e, struct span queue, struct delivery_ref *ret) {
    const struct queue *q = queue_in_use(&e->st, queue);
    const uint32_t i =
        q && q->count[STATE_PROCESSING] == 1 ? set_first(&e->st, q, SET_PROCESSING) : 0;
    if (i == 0)
        return false;
    const struct slot *s = slot_at(&e->st, i);
    *ret =
        (struct delivery_ref){s->id, (uint32_t)s->deliveries, (uint32_t)e->st.identity.generation};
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
        (delivery.generation != e->st.identity.generation && !delivery_predates_fork(e, s)))
        return ERR_STALE_LEASE;
    if (is_letter_in_flight(e, s))
        return ERR_WRONG_STATE;
    const struct record_event error = error_of_report(e, report);
    return error_attach(e, now, s, &error);
}

struct failure_facts facts_of_failure(const struct engine *e, const struct slot *s,
                                      const struct record_event *ev, enum reason reason) {
    return (struct failure_facts){
        .queue = letter_owner(e, s),
        .reason = reason,
        .fingerprint = ev->fingerprint,
        .error_class = ev->error_class,
        .error = ev->error,
        .detail = ev->detail,
    };
}

struct failure_facts facts_without_placeholder(struct failure_facts facts) {
    if (facts.reason == REASON_REJECTED && span_equal_str(facts.error, "rejected"))
        facts.error.n = 0;
    return facts;
}

/* Returns the owner's `group_by` field, or an empty span if none applies to this failure. */
static struct span grouping_field(const struct engine *e, const struct failure_facts *facts) {
    const struct queue *owner = queue_by_name(&e->st, facts->queue);
    const struct json *setting = owner ? policy_extension(owner->extensions, "group_by") : NULL;
    if (!json_is(setting, JSON_STRING) || facts->fingerprint.n > 0 ||
        facts->reason == REASON_EXPIRED || facts->reason == REASON_MAX_LENGTH)
        return (struct span){0};
    return json_string(setting);
}

struct failure_facts error_group_by_content(struct engine *e, struct message_view *m,
                                            struct failure_facts facts) {
    struct span field = grouping_field(e, &facts);
    if (field.n == 0)
        return facts;
    if (!group_by_needs_payload(field) || m->payload.n > LIMIT_PAYLOAD_AT_ONCE)
        m->payload = span_str("{}");
    else
        engine_decode(e, m);
    mask_for_cause(e, m); /* the value appears in the cause's title */
    if (!group_by_fingerprint(field, &e->reader, &e->grouping))
        return facts;
    return (struct failure_facts){
        .queue = facts.queue, .reason = facts.reason, .fingerprint = buf_span(&e->grouping)};
}

struct failure_facts error_group_by(struct engine *e, const struct slot *s,
                                    struct failure_facts facts) {
    struct span field = grouping_field(e, &facts);
    if (field.n == 0)
        return facts;
    struct record_message stored;
    read_message_but(e, s, group_by_needs_payload(field) ? LIMIT_PAYLOAD_AT_ONCE : 0, &e->message,
                     &stored);
    struct message_view m = mask_view_of(e, s, &stored);
    m.headers = message_headers(e, &stored);
    return error_group_by_content(e, &m, facts);
}
