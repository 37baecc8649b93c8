/* Queues that are noted by number while records are applied, for the verbs to look at when they are done:
 * those that are longer than their settings allow, whose time to live without a use has changed, and that
 * hold messages which wait for a route or are to be forwarded. */
#include "engine/state/noted.h"

#include "base/mem.h"
#include "engine/state/state.h"

static void add(struct queue_numbers *l, uint64_t number) {
    if (l->count == l->cap) {
        l->cap = l->cap ? l->cap * 2 : 16;
        l->items = mem_grow(l->items, l->cap * sizeof *l->items);
    }
    l->items[l->count++] = number;
}

/* -- lengths ------------------------------------------------------------------------------------- */

uint64_t queue_length(const struct queue *q) {
    const struct ready_limit *limit = &q->effective.ready;
    return q->ready - (limit->omits_retries ? q->ready_retries : 0) +
           (limit->counts_delayed ? q->delayed : 0);
}

uint64_t queue_length_bytes(const struct queue *q) {
    const struct ready_limit *limit = &q->effective.ready;
    return q->ready_bytes - (limit->omits_retries ? q->ready_retry_bytes : 0) +
           (limit->counts_delayed ? q->delayed_bytes : 0);
}

bool queue_length_allows(const struct queue *q, uint64_t messages, uint64_t bytes) {
    return ready_limit_allows(&q->effective.ready, queue_length(q) + messages,
                              queue_length_bytes(q) + bytes);
}

bool queue_is_over(const struct queue *q) {
    return !queue_length_allows(q, 0, 0) && !q->dropping && !q->deleted_at;
}

/* A length limit never drops retries, redriven messages or messages that were delayed. */
enum lane queue_last_lane_to_lose(const struct queue *q) {
    return q->effective.ready.drops_returned ? LANE_RETURNED : LANE_NEW;
}

/* Resent messages do not count, or they would evict others. */
static bool is_over_without_resent(const struct queue *q) {
    const struct ready_limit *limit = &q->effective.ready;
    const uint64_t resent = q->ready_resent + (limit->counts_delayed ? q->delayed_resent : 0);
    const uint64_t resent_bytes =
        q->ready_resent_bytes + (limit->counts_delayed ? q->delayed_resent_bytes : 0);
    return !ready_limit_allows(limit, queue_length(q) - resent,
                               queue_length_bytes(q) - resent_bytes);
}

static bool loses_head(const struct queue *q) {
    return queue_is_over(q) && q->effective.ready.overflow == READY_DROP_OLDEST &&
           is_over_without_resent(q) &&
           (q->ready_in[LANE_NEW] > 0 || q->ready_in[LANE_MANY] + q->ready_in[LANE_MOST] > 0 ||
            (queue_last_lane_to_lose(q) == LANE_RETURNED && q->ready_in[LANE_RETURNED] > 0));
}

void queue_note_length(struct engine_state *st, struct queue *q) {
    if (q->on_over_list || !loses_head(q))
        return;
    add(q->watchers > 0 ? &st->topology.over_awaited : &st->topology.over, q->number);
    q->on_over_list = true;
    q->has_cold_claim = false;
}

void queue_keep_surplus(struct queue *q) {
    q->keeps_surplus = loses_head(q);
}

struct queue *state_over(struct engine_state *st) {
    struct queue_numbers *l = &st->topology.over;
    while (l->count > 0) {
        struct queue *q = queue_by_number(st, l->items[l->count - 1]);
        if (q && loses_head(q))
            return q;
        if (q)
            q->on_over_list = q->keeps_surplus = false;
        l->count--;
    }
    return NULL;
}

void state_over_was_offered(struct engine_state *st) {
    struct topology *t = &st->topology;
    size_t kept = 0;
    for (size_t i = 0; i < t->over_awaited.count; i++) {
        const uint64_t number = t->over_awaited.items[i];
        struct queue *q = queue_by_number(st, number);
        if (q && q->has_cold_claim) {
            q->has_cold_claim = false;
            t->over_awaited.items[kept++] = number;
        } else {
            add(&t->over, number);
        }
    }
    t->over_awaited.count = kept;
}

/* -- the others ---------------------------------------------------------------------------------- */

void queue_note_expires(struct engine_state *st, struct queue *q) {
    if (q->on_expires_list)
        return;
    add(&st->topology.expires, q->number);
    q->on_expires_list = true;
}

void queue_note_health(struct engine_state *st, struct queue *q) {
    if (q->on_health_list)
        return;
    add(&st->changed_health, q->number);
    q->on_health_list = true;
}

void queue_note_forwarding(struct engine_state *st, struct queue *q) {
    if (q->effective.forward_to.n == 0 || q->on_forwarding_list)
        return;
    add(&st->topology.forwarding, q->number);
    q->on_forwarding_list = true;
}

void queue_note_unrouted(struct engine_state *st, struct queue *q) {
    if (q->on_unrouted_list)
        return;
    add(&st->topology.unrouted, q->number);
    q->on_unrouted_list = true;
}
