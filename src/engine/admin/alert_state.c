#include "engine/alert_state.h"
#include "base/clock.h"
#include "base/json_edit.h"
#include "base/json_member.h"
#include "engine/queues.h"
#include "engine/state/queue_json.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/queue_records.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum err engine_create_alert_queue(struct engine *e, int64_t now, struct span queue,
                                   const struct policy *policy, const struct act *act) {
    if (queue_by_name(&e->st, queue))
        return OK;
    const enum err err = check_new_queue(e, queue);
    if (err != OK)
        return err;
    const struct record_queue r = new_queue(e, now, queue, policy, NULL);
    if (!log_has_room(e->log, LOG_USE_ALERT, queue_bytes(&r)))
        return ERR_DISK_FULL;
    if (emit_queue_audited(e, &r, now, AUDIT_QUEUE_CREATED, act, "") != OK)
        emit_queue(e, &r);
    return OK;
}

static void copy_member(const struct json *from, size_t index, struct json_writer *w) {
    member_put_name(w, json_name_at(from, index));
    json_put_value(w, json_member_at(from, index));
}

enum err engine_change_alert_state(struct engine *e, struct span queue, struct span changes) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    struct json *changed = json_parse_stored(changes), *stored = json_parse_stored(q->alert_state);
    struct buf storage = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &storage);
    json_begin(&w, '{');
    for (size_t i = 0; i < json_count(changed); i++)
        if (!json_is(json_member_at(changed, i), JSON_NULL))
            copy_member(changed, i, &w);
    for (size_t i = 0; i < json_count(stored); i++)
        if (json_find(changed, json_name_at(stored, i), 0) == json_count(changed))
            copy_member(stored, i, &w);
    json_free(changed);
    json_free(stored);

    struct record_queue r = queue_image(q);
    queue_json_finish(&r, &w, &storage);
    const bool is_changed = !span_equal(q->alert_state, r.alert_state);
    const enum err err = is_changed ? check_alert_state(e, &r) : OK;
    if (is_changed && err == OK)
        emit_queue(e, &r);
    buf_release(&storage);
    return err;
}

enum err engine_set_alert_member(struct engine *e, struct span queue, const char *name,
                                 struct span value) {
    struct buf changes = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &changes);
    json_begin(&w, '{');
    json_name(&w, name);
    json_put_raw(&w, value.n > 0 ? value : span_str("null"));
    json_end(&w, '}');
    const enum err err = engine_change_alert_state(e, queue, buf_span(&changes));
    buf_release(&changes);
    return err;
}

void engine_audit_snooze(struct engine *e, int64_t now, struct span queue, int64_t seconds,
                         const struct act *act) {
    char result[64] = "snooze of alerts ended";
    if (seconds > 0)
        snprintf(result, sizeof result, "alerts snoozed for %" PRId64 " s", seconds);
    const struct act who = act_cut(act);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_QUEUE_CHANGED,
                                      .queue = queue,
                                      .actor = who.actor,
                                      .reason = who.reason,
                                      .result = span_str(result)};
    const enum err ignored = emit_audit_entry(e, LOG_USE_OPTIONAL, &entry);
    (void)ignored;
}

uint64_t engine_cause_event_count(const struct engine *e) {
    return e->st.cause_events;
}

void engine_cause_events(const struct engine *e, int64_t since,
                         void (*f)(void *ctx, struct span queue, int64_t at), void *ctx) {
    for (const struct group *g = NULL; (g = group_next_event(&e->st, since, g));) {
        const struct record_group *r = &g->image;
        const int64_t at = group_event_at(g);
        if (!group_is_in(&e->st, g, NULL))
            continue;
        f(ctx, group_owner(&e->st, g), at);
        for (const struct group *part = NULL; (part = cause_next_in(&e->st, r->key, NULL, part));) {
            const struct queue *q = queue_at(&e->st, part->queue);
            if (part->image.source.n > 0)
                f(ctx, span_of(q->name, q->name_bytes), at);
        }
    }
}

uint64_t engine_muted_deaths(const struct engine *e, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    return q != NULL ? q->muted_deaths : 0;
}

uint64_t engine_adopted_letters(const struct engine *e, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    return q != NULL && q->guard != NULL ? q->guard->adopted_letters : 0;
}

int64_t engine_oldest_unmuted_death(const struct engine *e, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    int64_t oldest = TIME_NEVER;
    for (const struct group *g = NULL; q != NULL && (g = group_next_in(&e->st, q, g));) {
        const struct group *primary = cause_primary(&e->st, g->image.key);
        if (primary != NULL && !primary->image.rules.is_muted)
            oldest = MIN(oldest, group_oldest_death(&e->st, g));
    }
    return oldest != TIME_NEVER ? oldest : 0;
}

bool engine_predates_restore(const struct engine *e, int64_t now, int64_t at) {
    const struct log_identity *identity = &e->st.identity;
    const int64_t restored_before = MAX(identity->clock.restored_before,
                                        identity->generation != 0 ? identity->forked_at + 1 : 0);
    return at < restored_before && restored_before <= now;
}
