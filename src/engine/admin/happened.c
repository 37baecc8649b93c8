#include "engine/happened.h"
#include "engine/admin/queue_views.h"
#include "engine/state/due_times.h"
#include "engine/store/context.h"

#include <string.h>

/* Totals may pass 2^32, differences within one look do not. */
static struct queue_happened since(const struct queue_seen *now, const struct queue_seen *then) {
    return (struct queue_happened){
        .arrived = now->arrived - then->arrived,
        .moved_in = now->moved_in - then->moved_in,
        .succeeded = now->succeeded - then->succeeded,
        .failed = now->failed - then->failed,
        .died = now->died - then->died,
    };
}

static int64_t earliest_due_at(const struct engine *e, const struct queue *q) {
    const struct oldest_due oldest = queue_oldest_due(&e->st, q);
    int64_t earliest = 0;
    for (int stage = 0; stage < DUE_STAGES; stage++)
        if (oldest.at[stage] != 0 && (earliest == 0 || oldest.at[stage] < earliest))
            earliest = oldest.at[stage];
    return earliest;
}

static struct queue_happened look(const struct engine *e, const struct queue *q,
                                  struct queue_seen *ret_now) {
    struct queue_seen now = queue_totals(q);
    struct queue_happened h = since(&now, &q->seen);
    if (!q->dropping && !q->deleted_at) {
        uint64_t waiting = q->count[STATE_PENDING] - q->parked;
        h.waiting = waiting < UINT32_MAX ? (uint32_t)waiting : UINT32_MAX;
        h.oldest_at = q->ready > 0 ? queue_oldest_ready_at(e, q) : 0;
        h.due_at = earliest_due_at(e, q);
    }
    now.waiting = h.waiting;
    now.oldest_s = (uint32_t)(h.oldest_at / 1000);
    if (!q->dropping)
        h.name = span_of(q->name, q->name_bytes);
    h.is_news = memcmp(&now, &q->seen, sizeof now) != 0;
    *ret_now = now;
    return h;
}

static struct queue_happened look_at_gone(const struct engine *e) {
    struct queue_happened h = since(&e->st.unseen_of_gone, &(struct queue_seen){0});
    h.is_news = h.arrived || h.succeeded || h.failed || h.died;
    return h;
}

bool engine_happened(struct engine *e, uint32_t *place, unsigned most,
                     void (*f)(void *ctx, const struct queue_happened *q), void *ctx) {
    for (unsigned i = 0; i < most && *place < e->st.queue_count; i++) {
        struct queue *q = queue_at(&e->st, ++*place);
        if (!q || !q->name)
            continue;
        struct queue_seen now;
        const struct queue_happened h = look(e, q, &now);
        if (f)
            f(ctx, &h);
        else
            now.waiting = now.oldest_s = 0;
        q->seen = now;
    }
    if (*place < e->st.queue_count)
        return false;
    const struct queue_happened gone = look_at_gone(e);
    if (f)
        f(ctx, &gone);
    e->st.unseen_of_gone = (struct queue_seen){0};
    *place = 0;
    return true;
}

bool engine_happening_in(const struct engine *e, struct span queue, struct queue_happened *ret) {
    const struct queue *q = queue_by_name(&e->st, queue);
    struct queue_seen now;
    if (!q)
        return false;
    *ret = look(e, q, &now);
    return true;
}

void engine_happening(const struct engine *e, void (*f)(void *ctx, const struct queue_happened *q),
                      void *ctx) {
    for (uint32_t i = 1; i <= e->st.queue_count; i++) {
        const struct queue *q = queue_at(&e->st, i);
        struct queue_seen now;
        if (!q || !q->name)
            continue;
        const struct queue_happened h = look(e, q, &now);
        f(ctx, &h);
    }
    const struct queue_happened gone = look_at_gone(e);
    f(ctx, &gone);
}
