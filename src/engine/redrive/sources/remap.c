#include "engine/remap.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/masking.h"
#include "engine/inspect/message_views.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/objective_notes.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/story.h"
#include "engine/store/transition.h"
#include "model/source_record.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

static bool is_error_changed(const struct message_view *m, const struct source_item *item) {
    return !span_equal(m->error_class, item->error_class) || !span_equal(m->error, item->error) ||
           !span_equal(m->detail, item->detail);
}

/* The consumer may be a handler, which is part of the cause. */
static bool is_consumer_changed(const struct message_view *m, const struct source_item *item) {
    struct source_origin before, after;
    return source_origin_unpack(m->provenance, &before) &&
           source_origin_unpack(item->provenance, &after) &&
           !span_equal(before.consumer, after.consumer);
}

/* The cause's total includes the letter, but its rates, which show new deaths, do not. */
static void choose_cause(struct engine *e, const struct slot *s, int64_t now,
                         const struct source_item *item, struct group_choice *ret) {
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct message_image image = slot_image(&e->st, s);
    struct failure_facts facts = {.queue = span_of(q->name, q->name_bytes),
                                  .reason = image.reason,
                                  .error_class = item->error_class,
                                  .error = item->error,
                                  .detail = item->detail};
    facts = error_group_by(e, s, facts); /* as at collection, group_by takes precedence */
    if (facts.fingerprint.n == 0)
        facts.fingerprint = item->fingerprint;
    facts = mask_cause(e, s, facts);
    group_choose_for(e, now, q, &facts, (struct group_subject){.slot = s}, (struct span){0}, false,
                     ret);
    if (ret->group == image.letter.group)
        return;
    struct record_group *g = &ret->image;
    g->first_seen =
        g->total++ > 0 ? MIN(g->first_seen, image.letter.died_at) : image.letter.died_at;
    g->last_seen = MAX(g->last_seen, image.letter.died_at);
    ret->bytes += ret->is_written ? 0 : group_bytes(g);
    ret->is_written = true;
}

/* The new error replaces the old one in the history if that is its last line. */
static void append_error(struct engine *e, const struct slot *s, const struct source_item *item) {
    const struct extra *x = slot_extra(&e->st, s);
    struct record_history line = {.id = s->id,
                                  .is_error = true,
                                  .event = {.event = EVENT_FAILED,
                                            .attempt = (uint32_t)s->deliveries,
                                            .at = slot_letter(&e->st, s)->died_at}};
    size_t bytes;
    if (x->error)
        read_event(e, x->error, &e->cause, &line.event, &bytes);
    if (x->error != x->history)
        line.event.previous = x->history;
    line.event.worker = line.event.worker_version = (struct span){0};
    line.event.error_class = item->error_class;
    line.event.error = item->error;
    line.event.detail = item->detail;
    line.event.fingerprint = item->fingerprint;
    uint64_t position;
    append_history(e, &line, &position);
}

/* ERR_TOO_LARGE if the letter with its new error exceeds a frame. */
static enum err rewrite(struct engine *e, const struct slot *s, int64_t now,
                        const struct source_item *item, bool has_new_error) {
    struct group_choice choice = {0};
    if (has_new_error)
        choose_cause(e, s, now, item, &choice);
    struct record_message m;
    read_message_to_rewrite(e, s, &e->message, &m);
    m.how = MESSAGE_CARRIED;
    m.image = slot_image(&e->st, s);
    m.provenance = item->provenance;
    if (has_new_error) {
        m.image.letter.group = choice.group;
        m.image.letter.version = VERSION_NONE;
    }
    struct carry carry;
    carry_plan(e, s, &m, &carry);
    size_t bytes = choice.bytes + carry.bytes +
                   log_record_bytes(STATE_RECORD_BYTES, item->error_class.n + item->error.n +
                                                            item->detail.n + item->fingerprint.n);
    enum err err = bytes > log_frame_bytes_max(e->log)              ? ERR_TOO_LARGE
                   : !log_has_room(e->log, LOG_USE_OPTIONAL, bytes) ? ERR_DISK_FULL
                                                                    : OK;
    if (err == OK) {
        log_frame_begin(e->log, bytes);
        group_append(e, &choice);
        if (has_new_error)
            objectives_note_regrouping(e, slot_letter(&e->st, s),
                                       group_by_number(&e->st, choice.group));
        carry_append(e, &m, &carry);
        if (has_new_error)
            append_error(e, s, item);
        log_frame_end(e->log);
    }
    carry_release(&carry);
    return err;
}

static enum err remap_letter(struct engine *e, const struct slot *s, int64_t now,
                             struct remap_reader reader, struct remap *r) {
    struct message_view m;
    view_stored(e, s, SIZE_MAX, &m);
    const struct source_item *item = m.is_damaged ? NULL : reader.read(reader.ctx, &m);
    if (item == NULL)
        return OK;
    r->examined++;
    if (span_equal(m.provenance, item->provenance) && !is_error_changed(&m, item))
        return OK;
    /* Without an error, the cause depends on the origin. */
    bool has_new_error = is_error_changed(&m, item) ||
                         !span_equal(m.fingerprint, item->fingerprint) ||
                         is_consumer_changed(&m, item);
    /* A job has checked its letters' destinations. */
    bool is_held = slot_job_part(e, s) != JOB_PART_NONE;
    if (!is_held && r->is_dry_run && !log_has_room(e->log, LOG_USE_OPTIONAL, slot_record_bytes(s)))
        return ERR_DISK_FULL;
    enum err err = is_held || r->is_dry_run ? OK : rewrite(e, s, now, item, has_new_error);
    if (err == ERR_DISK_FULL)
        return err;
    ++*(is_held || err != OK ? &r->skipped : &r->changed);
    return OK;
}

static enum err audit(struct engine *e, const struct queue *q, int64_t now, const struct act *act,
                      uint64_t count) {
    const struct act who = act_cut(act);
    char result[64];
    snprintf(result, sizeof result, "dead letters remapped: %" PRIu64, count);
    const struct audit_entry entry = entry_about(q, now, AUDIT_SOURCE, 0, &who, result);
    return emit_audit_entry(e, LOG_USE_OPTIONAL, &entry);
}

enum err engine_remap_some(struct engine *e, int64_t now, struct span queue, const struct act *act,
                           struct remap_reader reader, struct remap *r) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (q == NULL)
        return ERR_NO_QUEUE;
    for (struct time_budget budget = engine_budget(e);;) {
        uint32_t i = set_after(&e->st, q, SET_DEAD, 0, r->cursor);
        r->is_done = i == 0;
        if (r->is_done || !message_may_read(e, slot_at(&e->st, i), PREFETCH_ALL, &budget))
            break;
        const struct slot *s = slot_at(&e->st, i);
        uint64_t arrival = slot_arrival(&e->st, s);
        enum err err = remap_letter(e, s, now, reader, r);
        if (err != OK)
            return err;
        r->cursor = arrival;
    }
    return r->is_done && r->changed > 0 && !r->is_dry_run ? audit(e, q, now, act, r->changed) : OK;
}
