/* The audit: what people do with one message is written here, other entries by whoever does what they speak
 * of (append_audit); and all are read. */
#include "engine/store/audit.h"

#include "engine/admin/engine.h"
#include "engine/inspect/masking.h"
#include "engine/leader_audit.h"
#include "engine/letters.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/prefetch.h"
#include "log/log_prefetch.h"
#include "log/record_fields.h"
#include "model/mask.h"

#include <assert.h>

struct audit_entry entry_about(const struct queue *q, int64_t now, enum audit_action action,
                               uint64_t id, const struct act *who, const char *result) {
    return (struct audit_entry){.at = now,
                                .action = action,
                                .count = 1,
                                .target = id,
                                .queue = span_of(q->name, q->name_bytes),
                                .actor = who->actor,
                                .reason = who->reason,
                                .result = span_str(result)};
}

enum err emit_state_audited(struct engine *e, enum log_use use, const struct record_state *r,
                            const struct audit_entry *entry) {
    size_t bytes = state_bytes(r) + audit_bytes(entry);
    if (!log_has_room(e->log, use, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_state(e, r);
    append_audit(e, entry);
    log_frame_end(e->log);
    return OK;
}

enum err emit_audit_entry(struct engine *e, enum log_use use, const struct audit_entry *entry) {
    if (!log_has_room(e->log, use, audit_bytes(entry)))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, audit_bytes(entry));
    append_audit(e, entry);
    log_frame_end(e->log);
    return OK;
}

#define TRANSFER_REQUESTED "requested"
#define TRANSFER_ENTRIES_MAX 1000 /* that a leader may add while it hands over */

enum err engine_leader_changed(struct engine *e, int64_t now, struct span node,
                               const struct act *act) {
    struct act who = act_cut(act);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_LEADER_CHANGED,
                                      .scope = node,
                                      .result = span_str(TRANSFER_REQUESTED),
                                      .actor = who.actor,
                                      .reason = who.reason};
    return emit_audit_entry(e, LOG_USE_OPTIONAL, &entry);
}

static bool find_open_transfer(struct engine *e, struct audit_entry *entry) {
    const struct audit_index *a = &e->st.audit;
    for (uint64_t back = 1; back <= a->count && back <= TRANSFER_ENTRIES_MAX; back++)
        if (read_audit_entry(e, a->first + a->count - back, entry) &&
            entry->action == AUDIT_LEADER_CHANGED)
            return span_equal_str(entry->result, TRANSFER_REQUESTED);
    return false;
}

enum err engine_leader_elected(struct engine *e, int64_t now, struct span node) {
    struct audit_entry request;
    if (!find_open_transfer(e, &request))
        return OK;
    const char *result =
        span_equal(request.scope, node) ? "completed" : "elected instead of the requested node";
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_LEADER_CHANGED,
                                      .scope = node,
                                      .result = span_str(result),
                                      .actor = request.actor,
                                      .reason = request.reason};
    return emit_audit_entry(e, LOG_USE_OPTIONAL, &entry);
}

/* An action on one moved letter is listed under both its source and its dead-letter queue. */
static struct span other_queue(const struct audit_entry *entry) {
    bool is_of_letter = entry->action == AUDIT_REPLAY || entry->action == AUDIT_EDIT ||
                        entry->action == AUDIT_DISCARD || entry->action == AUDIT_UNDISCARD;
    return is_of_letter && entry->scope.n > 0 ? entry->scope : entry->queue;
}

static bool is_wanted(const struct audit_query *q, const struct audit_entry *entry) {
    bool is_permitted = queue_patterns_match(q->permitted, entry->queue);
    bool is_named = q->queue.n == 0 || span_equal(q->queue, entry->queue);
    struct span related = entry->related, other = other_queue(entry);
    do {
        is_permitted |= queue_patterns_match(q->permitted, other);
        is_named |= span_equal(q->queue, other);
    } while (audit_related_next(&related, &other));
    return is_permitted && is_named && (q->actor.n == 0 || span_equal(q->actor, entry->actor)) &&
           (q->action == 0 || (int)entry->action == q->action);
}

/* A job is also listed under the other queues of its letters, but its filter may quote the messages of any of them. */
static void hide_foreign_filter(const struct audit_query *q, struct audit_entry *entry) {
    if (entry->related.n > 0 && entry->scope.n > 0 &&
        !queue_patterns_match(q->permitted, entry->queue))
        entry->scope = span_str(MASK_PLACEHOLDER);
}

bool read_audit_entry(struct engine *e, uint64_t number, struct audit_entry *ret) {
    const struct audit_place *p = audit_at(&e->st, number);
    assert(p);
    struct span meta, data;
    struct any_record r;
    bool is_intact =
        log_record_read(e->log, p->position, p->bytes, &e->message, &meta, &data) == RECORD_AUDIT &&
        record_decode(audit_fields, meta, data, &r) == OK;
    *ret = is_intact ? r.audit
                     : (struct audit_entry){.number = number,
                                            .action = AUDIT_SALVAGE,
                                            .result = span_str("this entry was damaged")};
    return is_intact;
}

static bool prefetch_entry(struct engine *e, uint64_t number, bool newest_first) {
    const struct audit_place *p = audit_at(&e->st, number);
    if (log_prefetch(e->log, p->position, p->bytes))
        return true;
    for (size_t n = 1;
         prefetch_reaches(e, n) && (p = audit_at(&e->st, newest_first ? number - n : number + n));
         n++)
        (void)log_prefetch(e->log, p->position, p->bytes);
    return false;
}

void engine_audit(struct engine *e, const struct audit_query *query,
                  void (*f)(void *ctx, const struct audit_entry *entry), void *ctx,
                  uint64_t *ret_next) {
    assert(query->limit > 0 && query->limit <= LIMIT_BATCH);
    const struct audit_index *a = &e->st.audit;
    uint64_t end = a->first + a->count; /* behind the newest */
    uint64_t at = query->after >= a->first ? query->after + 1 : a->first;
    if (query->newest_first)
        at = query->before && query->before < end ? query->before - 1 : end - 1;
    size_t found = 0, looked = 0;
    uint64_t last = 0;
    while (at >= a->first && at < end && found < query->limit && looked < LIMIT_AUDIT_WALK &&
           prefetch_entry(e, at, query->newest_first)) {
        struct audit_entry entry;
        (void)read_audit_entry(e, at, &entry);
        if (is_wanted(query, &entry)) {
            if (entry.scope.n > 0 && !engine_prefetch_masks(e, entry.queue))
                break;
            mask_audit_entry(e, &entry);
            hide_foreign_filter(query, &entry);
            f(ctx, &entry);
            found++;
        }
        looked++;
        last = at;
        at = query->newest_first ? at - 1 : at + 1;
    }
    bool is_over = at < a->first || at >= end;
    *ret_next = is_over ? 0 : last;
}
