#include "engine/delivery/dead_letters/letter_leases.h"

#include "engine/letter_leases.h"
#include "engine/messages.h"
#include "engine/store/append.h"
#include "engine/store/damage.h"
#include "engine/store/prefetch.h"
#include "engine/store/transition.h"
#include "log/log_damage.h"

#include <assert.h>

/* A token is random, so that it is unlikely to be valid again after a restart. It is never a delivery count, nor
 * UINT32_MAX, which stands for a malformed receipt. */
static uint32_t new_token(struct engine *e) {
    return LETTER_LEASE_MIN | (uint32_t)(rng_u64(&e->rng) >> 34);
}

/* A change that is not an event of the letter's history. */
static struct record_state silent_change(const struct engine *e, const struct slot *s) {
    return change_of(e, s, (int64_t)s->updated_at, EVENT_NONE);
}

void lease_letter(struct engine *e, uint32_t slot, int64_t until) {
    struct record_state r = silent_change(e, slot_at(&e->st, slot));
    if (r.job_was == JOB_PART_REMAINING) {
        message_transition(e, &r, ON_CLAIM);
        emit_state(e, &r);
    }
    letter_lease_set(&e->st, slot, (struct letter_lease){new_token(e), until});
}

static int64_t lease_ms_of(const struct queue *q, const struct claim *claim) {
    if (claim->lease_ms == CLAIM_HELD)
        return (int64_t)LIMIT_DELAY_SECONDS * 1000;
    return claim->lease_ms > 0 ? claim->lease_ms : q->effective.base.lease_ms;
}

enum err engine_claim_letters(struct engine *e, int64_t now, struct span queue,
                              const struct claim *claim, uint64_t *ret_ids, size_t *ret_n) {
    assert(claim->count > 0 && claim->count <= LIMIT_BATCH);
    const struct queue *q = queue_in_use(&e->st, queue);
    size_t n = 0, bytes = 0;
    uint64_t passed = 0;
    log_verified_clear(e->log);
    for (uint32_t i; q && n < claim->count && (i = set_after(&e->st, q, SET_DEAD, 0, passed));) {
        const struct slot *s = slot_at(&e->st, i);
        passed = slot_arrival(&e->st, s);
        if (message_is_set_aside(e, s))
            continue;
        if (!message_prefetch_in_order(e, s, PREFETCH_ALL)) {
            if (n == 0)
                return ERR_UNCACHED;
            break;
        }
        if (!message_is_intact(e, s))
            continue;
        bytes += slot_content_bytes(s);
        if (n == 0 && claim->first_bytes_max && bytes > claim->first_bytes_max)
            return ERR_MEMORY_FULL;
        if (n > 0 && bytes > claim->bytes_max)
            break;
        if (!log_has_room(e->log, LOG_USE_REMOVE, LOG_STATE_ROOM)) {
            if (n == 0)
                return ERR_DISK_FULL;
            break;
        }
        lease_letter(e, i, now + lease_ms_of(q, claim));
        ret_ids[n++] = s->id;
    }
    *ret_n = n;
    return OK;
}

uint64_t engine_letter_arrivals(const struct engine *e) {
    return e->st.letter_arrivals;
}

void settle_letter(struct engine *e, uint32_t slot, int64_t now, const struct settle *item) {
    const struct slot *s = slot_at(&e->st, slot);
    struct letter_lease lease = {0};
    struct record_state r;
    if (item->action == SETTLE_SUCCEED) {
        r = change_of(e, s, now, EVENT_SUCCEEDED);
        message_transition(e, &r, ON_ACK);
        emit_state(e, &r);
        return;
    }
    if (item->action == SETTLE_DEFER) {
        r = silent_change(e, s);
        r.image.is_deferred = true;
        emit_state(e, &r);
        return;
    }
    if (item->action == SETTLE_EXTEND) {
        int64_t lease_ms = queue_at(&e->st, s->queue)->effective.base.lease_ms;
        lease =
            (struct letter_lease){item->lease, now + (item->lease_ms ? item->lease_ms : lease_ms)};
    }
    letter_lease_set(&e->st, slot, lease);
}
