#include "engine/delivery/claim_index.h"

#include "base/hash_table.h"
#include "base/mem.h"
#include "base/number.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"

#include <stdlib.h>
#include <sys/queue.h>

enum { SWEEP_STEPS = 2 }; /* for each new claim, so that ended claims cannot accumulate */

struct indexed_delivery {
    uint64_t id, order_rank;
    uint32_t attempt;
};

struct indexed_claim {
    struct hash_link link; /* first; the hash is the claim's id */
    TAILQ_ENTRY(indexed_claim) in_order;
    struct indexed_delivery *deliveries; /* some may have ended */
    uint32_t count, cap;
    uint64_t reclaims; /* of a closed id */
};

struct claim_set {
    struct hash_table by_id;
    TAILQ_HEAD(claim_tailq, indexed_claim) in_order;
};

struct claim_index {
    struct claim_set delivered; /* the least recently examined first */
    struct claim_set closed;    /* the oldest first; without deliveries */
};

/* -- stored ids ------------------------------------------------------------------------------- */

struct span claim_id_text(uint64_t claim_id, char storage[static CLAIM_ID_DIGITS]) {
    if (claim_id == 0)
        return (struct span){0};
    number_put_hex(claim_id, CLAIM_ID_DIGITS, storage);
    return span_of(storage, CLAIM_ID_DIGITS);
}

/* 0 if the text is no id. */
static uint64_t claim_id_parse(struct span text) {
    const size_t half = CLAIM_ID_DIGITS / 2;
    const int64_t high = number_hex_at(text, 0, half), low = number_hex_at(text, half, half);
    return high < 0 || low < 0 ? 0 : (uint64_t)high << 32 | (uint64_t)low;
}

/* -- sets of claims --------------------------------------------------------------------------- */

static struct indexed_claim *claim_set_find(const struct claim_set *set, uint64_t claim_id) {
    return (struct indexed_claim *)hash_table_first(&set->by_id, claim_id);
}

static struct indexed_claim *claim_set_add(struct claim_set *set, uint64_t claim_id) {
    struct indexed_claim *claim = mem_alloc(sizeof *claim);
    hash_table_add(&set->by_id, &claim->link, claim_id);
    TAILQ_INSERT_TAIL(&set->in_order, claim, in_order);
    return claim;
}

static void claim_set_remove(struct claim_set *set, struct indexed_claim *claim) {
    TAILQ_REMOVE(&set->in_order, claim, in_order);
    hash_table_remove(&set->by_id, &claim->link);
    free(claim->deliveries);
    free(claim);
}

static void claim_set_release(struct claim_set *set) {
    for (struct indexed_claim *claim = TAILQ_FIRST(&set->in_order), *next; claim; claim = next) {
        next = TAILQ_NEXT(claim, in_order);
        claim_set_remove(set, claim);
    }
    hash_table_release(&set->by_id);
}

static struct claim_index *index_of(struct engine *e) {
    if (!e->claims) {
        e->claims = mem_alloc(sizeof *e->claims);
        TAILQ_INIT(&e->claims->delivered.in_order);
        TAILQ_INIT(&e->claims->closed.in_order);
    }
    return e->claims;
}

void claim_index_free(struct claim_index *index) {
    if (!index)
        return;
    claim_set_release(&index->delivered);
    claim_set_release(&index->closed);
    free(index);
}

/* -- deliveries ------------------------------------------------------------------------------- */

static bool is_in_flight(const struct engine_state *st, struct indexed_delivery delivery) {
    const uint32_t i = slot_find(st, delivery.id);
    const struct slot *s = i ? slot_at(st, i) : NULL;
    return s && s->state == STATE_PROCESSING && s->deliveries == delivery.attempt;
}

static void drop_ended_tail(const struct engine_state *st, struct indexed_claim *claim) {
    while (claim->count > 0 && !is_in_flight(st, claim->deliveries[claim->count - 1]))
        claim->count--;
}

static void sweep(const struct engine_state *st, struct claim_set *set) {
    struct indexed_claim *claim = TAILQ_FIRST(&set->in_order), *next;
    for (int step = 0; claim && step < SWEEP_STEPS; step++, claim = next) {
        next = TAILQ_NEXT(claim, in_order);
        drop_ended_tail(st, claim);
        if (claim->count == 0) {
            claim_set_remove(set, claim);
        } else {
            TAILQ_REMOVE(&set->in_order, claim, in_order);
            TAILQ_INSERT_TAIL(&set->in_order, claim, in_order);
        }
    }
}

/* Inserts it behind the claim's deliveries with the same or a lower rank. */
static void insert(struct engine *e, uint64_t claim_id, const struct slot *s, uint64_t order_rank) {
    struct claim_set *set = &index_of(e)->delivered;
    struct indexed_claim *claim = claim_set_find(set, claim_id);
    if (!claim) {
        sweep(&e->st, set);
        claim = claim_set_add(set, claim_id);
    }
    drop_ended_tail(&e->st, claim); /* a client may reuse the id of an ended claim */
    if (claim->count == claim->cap) {
        claim->cap = claim->cap == 0 ? 1 : 2 * claim->cap;
        claim->deliveries = mem_grow(claim->deliveries, claim->cap * sizeof *claim->deliveries);
    }
    uint32_t at = claim->count++;
    for (; at > 0 && claim->deliveries[at - 1].order_rank > order_rank; at--)
        claim->deliveries[at] = claim->deliveries[at - 1];
    claim->deliveries[at] = (struct indexed_delivery){
        .id = s->id, .order_rank = order_rank, .attempt = (uint32_t)s->deliveries};
}

void claim_index_add(struct engine *e, uint64_t claim_id, const struct slot *s) {
    /* A long poll may have created the queue, which then has nothing to restore. */
    queue_at(&e->st, s->queue)->claims_indexed_until = UINT64_MAX;
    insert(e, claim_id, s, 0); /* a claim delivers in order */
}

bool claim_index_restore(struct engine *e, struct queue *q) {
    if (q->claims_indexed_until == UINT64_MAX)
        return true;
    struct time_budget budget = engine_budget(e);
    for (uint32_t i; (i = set_after(&e->st, q, SET_PROCESSING, 0, q->claims_indexed_until));) {
        const struct slot *s = slot_at(&e->st, i);
        if (!message_may_read(e, s, PREFETCH_HISTORY, &budget))
            return false;
        const struct record_event event = read_claim(e, slot_extra(&e->st, s)->history, &e->story);
        const uint64_t claim_id = claim_id_parse(event.fingerprint);
        if (claim_id != 0 && event.attempt == s->deliveries)
            insert(e, claim_id, s, slot_image(&e->st, s).order_rank);
        q->claims_indexed_until = slot_arrival(&e->st, s);
    }
    q->claims_indexed_until = UINT64_MAX;
    return true;
}

size_t claim_index_find(const struct engine *e, uint64_t claim_id, uint64_t *ret_ids) {
    const struct indexed_claim *claim =
        e->claims ? claim_set_find(&e->claims->delivered, claim_id) : NULL;
    size_t n = 0;
    for (uint32_t i = 0; claim && i < claim->count && n < LIMIT_BATCH; i++)
        if (is_in_flight(&e->st, claim->deliveries[i]))
            ret_ids[n++] = claim->deliveries[i].id;
    return n;
}

/* -- closed ids ------------------------------------------------------------------------------- */

bool claim_index_is_closed(const struct engine *e, uint64_t claim_id) {
    return e->claims && claim_set_find(&e->claims->closed, claim_id);
}

void claim_index_close(struct engine *e, uint64_t claim_id) {
    if (claim_index_is_closed(e, claim_id))
        return;
    struct claim_set *closed = &index_of(e)->closed;
    (void)claim_set_add(closed, claim_id);
    if (closed->by_id.count > LIMIT_CLOSED_CLAIMS)
        claim_set_remove(closed, TAILQ_FIRST(&closed->in_order));
}

uint64_t claim_index_note_reclaim(struct engine *e, uint64_t claim_id) {
    claim_index_close(e, claim_id);
    return ++claim_set_find(&e->claims->closed, claim_id)->reclaims;
}
