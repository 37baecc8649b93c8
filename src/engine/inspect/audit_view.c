/* Lists the audit log, with its masks applied. */
#include "engine/inspect/masking.h"
#include "engine/letters.h"
#include "engine/prefetch.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/prefetch.h"
#include "log/log_prefetch.h"

#include <assert.h>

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
