/* An operator's changes to a cause: its state, owner, note and rules. */
#include "base/clock.h"
#include "base/duration.h"
#include "engine/inspect/causes/group_quota.h"
#include "engine/inspect/causes/group_rules.h"
#include "engine/inspect/causes/groups.h"
#include "engine/letters.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/objective_notes.h"

static void say_rules(struct buf *out, const struct group_change *c) {
    if (c->has_muted)
        buf_printf(out, "%s%s", out->n ? ", " : "", c->is_muted ? "muted" : "unmuted");
    if (!c->has_merge && !c->has_split)
        return;
    buf_add_str(out, out->n ? ", " : "");
    if (c->merge_into != 0) {
        char key[GROUP_KEY_SIZE];
        group_key_write(c->merge_into, key);
        buf_printf(out, "merged into %s", key);
    } else if (c->split_by.n > 0) {
        buf_add_str(out, "split by ");
        buf_add_span(out, c->split_by);
    } else {
        buf_add_str(out, c->has_merge ? "merge undone" : "split undone");
    }
}

static void say_change(struct engine *e, const struct group_change *c) {
    buf_clear(&e->result);
    if (c->has_state)
        buf_printf(&e->result, "state %s", group_state_name(c->state));
    if (c->acknowledged_ms != 0) {
        buf_add_str(&e->result, " for ");
        text_add_duration(c->acknowledged_ms, &e->result);
    }
    if (c->has_owner) {
        buf_add_str(&e->result, e->result.n ? ", owner " : "owner ");
        buf_add_span(&e->result, c->owner.n ? c->owner : span_str("nobody"));
    }
    if (c->has_note)
        buf_add_str(&e->result, e->result.n ? ", note" : "note");
    say_rules(&e->result, c);
}

/* A cause that has only retrying messages gets its group when a change needs one. The first death is announced as usual. */
static enum err store_cause(struct engine *e, uint64_t key) {
    const struct retry_cause *c = retry_cause_by_key(&e->st, key);
    if (c == NULL || cause_primary(&e->st, key) != NULL)
        return OK;
    const struct queue *q = queue_at(&e->st, c->queue);
    const struct record_group *r = &c->image;
    struct group_choice choice = {.is_written = true,
                                  .image = {.group = e->st.next_group,
                                            .queue = q->number,
                                            .key = key,
                                            .reason = r->reason,
                                            .is_explicit = r->is_explicit,
                                            .state_at = r->state_at,
                                            .first_seen = r->first_seen,
                                            .last_seen = r->last_seen,
                                            .announce_at = TIME_NEVER,
                                            .title = r->title,
                                            .error_class = r->error_class,
                                            .site = r->site,
                                            .lines = r->lines,
                                            .pattern = r->pattern,
                                            .culprit = r->culprit,
                                            .rules = r->rules}};
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, LOG_DEATH_ROOM))
        return ERR_DISK_FULL;
    if (!group_quota_admit(e, q, (struct span){0}, key, key, &choice.forgotten))
        return ERR_WRONG_STATE;
    log_frame_begin(e->log, LOG_STATE_ROOM + group_bytes(&choice.image));
    group_append(e, &choice);
    log_frame_end(e->log);
    return OK;
}

enum err engine_group_store(struct engine *e, uint64_t key, const struct group_change *change) {
    const enum err err = store_cause(e, key);
    return err == OK && change->merge_into != 0 ? store_cause(e, change->merge_into) : err;
}

enum err engine_group_change(struct engine *e, int64_t now, uint64_t key,
                             const struct group_change *change, const struct act *act) {
    const struct group *g = cause_primary(&e->st, key);
    struct group_view before;
    if (!g || engine_group(e, now, key, &before) != OK)
        return ERR_NO_GROUP;
    if (engine_group_refusal(e, key, change) != NULL)
        return ERR_WRONG_STATE;
    struct record_group image = g->image;
    image.group = g->number;
    if (change->has_state) {
        group_set_state(&image, change->state, now);
        image.acknowledged_ms = change->acknowledged_ms;
    }
    if (change->has_owner)
        image.owner = change->owner;
    if (change->has_note)
        image.note = change->note;
    struct act who = act_cut(act);
    const struct queue *q = queue_at(&e->st, g->queue);
    say_change(e, change);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_GROUP,
                                      .count = before.count,
                                      .target = key,
                                      .queue = span_of(q->name, q->name_bytes),
                                      .actor = who.actor,
                                      .reason = who.reason,
                                      .result = buf_span(&e->result)};
    size_t bytes = group_rules_plan(e, change, &image);
    bytes += group_bytes(&image) + audit_bytes(&entry);
    if (bytes > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    group_rules_append(e, change, key);
    append_group(e, &image);
    append_audit(e, &entry);
    log_frame_end(e->log);
    if (change->has_state && change->state == GROUP_ACKNOWLEDGED) /* no earlier removal ends it */
        group_by_number(&e->st, image.group)->last_departure = DEPARTURE_UNKNOWN;
    if (change->has_state || change->has_muted)
        objectives_note_cause_state(e, cause_primary(&e->st, key));
    if (change->has_merge || change->has_split)
        retry_causes_invalidate(&e->st, q);
    return OK;
}
