#include "engine/delivery/claim.h"

#include "base/mem.h"
#include "engine/delivery/attempt_time.h"
#include "engine/delivery/circuit.h"
#include "engine/delivery/claim_index.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/dead_letters/death.h"
#include "engine/delivery/dead_letters/set_aside.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/held_back.h"
#include "engine/delivery/length.h"
#include "engine/delivery/park.h"
#include "engine/delivery/prefetch_delivery.h"
#include "engine/delivery/rewind.h"
#include "engine/delivery/selection.h"
#include "engine/delivery/ttl_hold.h"
#include "engine/inspect/republish.h"
#include "engine/key_locks.h"
#include "engine/messages.h"
#include "engine/store/append.h"
#include "engine/store/damage.h"
#include "engine/store/key_parking.h"
#include "engine/store/read.h"
#include "engine/store/story.h"
#include "engine/store/transition.h"
#include "log/log_damage.h"
#include "log/log_prefetch.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

/* Of what one claim gives, with headers and all: they may be many times the payloads. */
#define RECORDS_MOST ((size_t)2 * LIMIT_REPLY)
#define PARKED_READS_MAX 200 /* of one claim, beyond its count */

static bool is_over(const struct engine *e, const struct slot *s, int64_t now) {
    int64_t expires_at = slot_extra(&e->st, s)->expires_at;
    return expires_at && expires_at <= now;
}

/* What was sent again has its time to live from when a worker first has it. */
static int64_t expiry_of(struct engine *e, const struct slot *s, int64_t now) {
    const struct letter *l = slot_letter(&e->st, s);
    int64_t expires_at = slot_extra(&e->st, s)->expires_at;
    if (expires_at || !l || l->redrive_count == 0 || l->deliveries_before != s->deliveries)
        return expires_at;
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    return m.ttl_ms ? now + m.ttl_ms : 0;
}

static void hand_out_first(struct engine *e, const struct slot *s, int64_t now, int64_t lease_ms,
                           const struct claim *claim, bool in_company) {
    char claim_id[CLAIM_ID_DIGITS];
    struct record_run r = {
        .queue = queue_at(&e->st, s->queue)->number,
        .event = EVENT_CLAIMED,
        .at = now,
        .until = lease_ms < 0 ? 0 : now + lease_ms,
        .in_company = in_company,
        .worker = claim->worker,
        .worker_version = claim->worker_version,
        .claim_id = claim_id_text(claim->id, claim_id),
    };
    emit_run(e, s->id, &r);
}

static void hand_out_again(struct engine *e, const struct slot *s, int64_t now, int64_t lease_ms,
                           const struct claim *claim, bool in_company) {
    int64_t expires_at = expiry_of(e, s, now);
    struct record_state r = change_of(e, s, now, EVENT_CLAIMED);
    message_transition(e, &r, ON_CLAIM);
    r.image.expires_at = expires_at;
    r.image.next_at = lease_ms < 0 ? 0 : now + lease_ms;
    r.image.is_retry = false;
    r.image.in_company = in_company;
    if (r.image.deliveries < LIMIT_DELIVERIES)
        r.image.deliveries++;
    r.event.attempt = r.image.deliveries;
    r.event.worker = claim->worker;
    r.event.worker_version = claim->worker_version;
    char claim_id[CLAIM_ID_DIGITS];
    r.event.fingerprint = claim_id_text(claim->id, claim_id);
    emit_state(e, &r);
}

void hand_out(struct engine *e, struct slot *s, int64_t now, int64_t lease_ms,
              const struct claim *claim, bool in_company) {
    lease_ms = attempt_first_lease_ms(queue_at(&e->st, s->queue), claim, lease_ms);
    if (slot_is_fresh(&e->st, s))
        hand_out_first(e, s, now, lease_ms, claim, in_company);
    else
        hand_out_again(e, s, now, lease_ms, claim, in_company);
    s->was_extended = false;
    s->has_no_grace = !claim->knows_time_limit;
    holder_set(&e->st, s, claim->holder);
    if (claim->id != 0)
        claim_index_add(e, claim->id, s);
    story_note(e, s);
    republish_note_claim(e, s, claim->connection);
}

/* Remembers that workers of this version ask for work: a redrive is warned of those that failed its
 * letters. The one that was away for longest makes way. */
static void note_claimer(struct queue *q, int64_t now, struct span version) {
    q->claimed_at = now;
    if (version.n == 0)
        return;
    if (!q->claimers) {
        q->claimers = mem_alloc(CLAIMERS * sizeof *q->claimers);
        queue_memory_update(q);
    }
    struct claimer *oldest = &q->claimers[0];
    for (unsigned i = 0; i < CLAIMERS; i++) {
        struct claimer *c = &q->claimers[i];
        if (c->at && span_equal(span_of(c->version, c->bytes), version)) {
            c->at = now;
            return;
        }
        if (c->at < oldest->at)
            oldest = c;
    }
    oldest->first_at = oldest->at = now;
    oldest->bytes = (uint8_t)version.n;
    memcpy(oldest->version, version.p, version.n);
}

static bool is_isolated(const struct engine_state *st, uint32_t i) {
    return slot_extra(st, slot_at(st, i))->is_alone;
}

struct claim_cursor {
    uint32_t last;                /* the slot whose key's batch continues, or 0 */
    uint32_t reads;               /* of keys that may be parked; counts down */
    uint64_t horizon;             /* messages before this position need a prefetch */
    bool is_uncached;             /* the claim has ended at such a message */
    enum isolated_action action;  /* of the last isolated message */
    struct work_request *request; /* NULL if the claim is not tracked */
    bool is_held_back;            /* by the queue's protection */
};

static size_t record_bytes_max(const struct claim *claim) {
    return claim->record_bytes_max ? claim->record_bytes_max : RECORDS_MOST;
}

/* For a batch of `count` messages that starts with slot `i`. */
static bool is_cached(struct engine *e, struct queue *q, const struct claim *claim, uint32_t i,
                      size_t count, struct claim_cursor *cursor) {
    struct claim needed = *claim;
    needed.count = count;
    needed.bytes_max = MIN(claim->bytes_max, record_bytes_max(claim));
    cursor->is_uncached = !prefetch_claim(e, q, &needed, i);
    q->has_cold_claim |= cursor->is_uncached;
    return !cursor->is_uncached;
}

/* A one-shot claim cannot be continued, so it checks its whole batch before it takes the first message, and none afterwards. */
static bool begin_one_shot(struct engine *e, struct queue *q, int64_t now,
                           const struct claim *claim, uint32_t first, struct claim_cursor *cursor) {
    cursor->horizon = 0;
    return claim->count == 1 ||
           is_cached(e, q, claim, first, limits_allow(q, now, circuit_allows(q, claim->count)),
                     cursor);
}

/* 0 = none. */
static uint32_t next_candidate(struct engine *e, struct queue *q, int64_t now,
                               const struct claim *claim, struct claim_cursor *cursor) {
    if (cursor->request && !cursor->request->is_steady)
        controller_note_request(q, cursor->request);
    struct search s = {.st = &e->st,
                       .q = q,
                       .now = now,
                       .claim = claim,
                       .request = cursor->request,
                       .last = cursor->last,
                       .skips_isolated = cursor->action == ISOLATED_SKIP};
    const uint32_t i = select_message(&s);
    cursor->is_held_back = i == 0 && s.is_held_back;
    return i;
}

static bool is_admitted(const struct engine *e, const struct slot *s, int64_t now,
                        const struct claim *claim, struct claim_cursor *cursor) {
    if (!slot_extra(&e->st, s)->is_alone || !claim->admit)
        return true;
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct effective_policy *p = &q->effective;
    const struct tracked_delivery *d = delivery_find(&e->st, s);
    const struct isolated_message m = {
        .isolated_at = (int64_t)s->updated_at,
        .time_limit_ms = p->attempt_max_ms > 0 ? p->attempt_max_ms : p->ack_timeout_ms,
        .has_delivery_limit = effective_delivery_limit(p, true) != UNLIMITED,
        .follows_poison = queue_has_had_poison(q, now),
        .lost_worker = s->lost_worker,
        .was_requeued = d != NULL && d->was_requeued_in_group && !s->lost_worker,
        .is_last = deliveries_left(&e->st, s, true) <= 1};
    cursor->action = claim->admit(claim->admit_ctx, m);
    return cursor->action == ISOLATED_DELIVER;
}

/* The next one that may go: those that may not any more die on the way, and those whose key is parked are held where
 * nobody had looked yet, which is read. 0 = none, no room to let them die, or an uncached message. */
static uint32_t next_ready(struct engine *e, struct queue *q, int64_t now,
                           const struct claim *claim, struct claim_cursor *cursor) {
    uint32_t i;
    while (cursor->action != ISOLATED_STOP && (i = next_candidate(e, q, now, claim, cursor)) &&
           log_has_room(e->log, LOG_USE_CLAIM, LOG_DEATH_ROOM)) {
        struct slot *s = slot_at(&e->st, i);
        if (slot_position(s) < cursor->horizon && !is_cached(e, q, claim, i, 1, cursor))
            return 0;
        if (!is_looked_at(q, slot_arrival(&e->st, s))) {
            if (cursor->reads == 0)
                return 0;
            cursor->reads--;
            if (park_if_parked(e, i))
                continue;
        }
        if (is_over(e, s, now)) {
            if (!withhold_if_held(e, i))
                expire_message(e, s, now);
            else if (s->held)
                return 0; /* it still blocks its key */
        } else if (deliveries_left(&e->st, s, false) == 0) {
            die_of_deliveries(e, s, now);
        } else if (claim->may_wrap_tasks && protect_expires_wrapped_task(e, s, now)) {
            expire_message(e, s, now);
        } else if (is_admitted(e, s, now, claim, cursor)) {
            return i;
        }
    }
    return 0;
}

/* In an outage, the messages behind a retry would use up their deliveries with it. */
static bool allows_followers(const struct engine_state *st, const struct claim *claim,
                             const struct slot *s) {
    const struct effective_policy *p = &queue_at(st, s->queue)->effective;
    const bool goes_alone = p->protects && slot_extra(st, s)->first_failed_at != 0 &&
                            effective_delivery_limit(p, false) != UNLIMITED;
    return !claim->is_one_per_key && !goes_alone;
}

/* Whether the claim can have another one beside the first: a message that goes alone does. */
static bool has_second(struct engine *e, struct queue *q, int64_t now, const struct claim *claim,
                       uint32_t first) {
    return claim->count > 1 &&
           (q->ready > 1 || (allows_followers(&e->st, claim, slot_at(&e->st, first)) &&
                             line_next(&e->st, first))) &&
           circuit_allows(q, 2) > 1 && limits_allow(q, now, 2) > 1 && !is_isolated(&e->st, first);
}

static int64_t lease_of(const struct queue *q, int64_t now, const struct claim *claim) {
    if (claim->lock)
        return claim->lock->until - now;
    return claim->lease_ms ? claim->lease_ms : q->effective.base.lease_ms;
}

void engine_follow_claims(struct engine *e, struct holders holders) {
    e->st.holders = holders;
}

/* A delivery adds the message's history to compaction's debt, which must not take the room for the batch's outcomes. */
static bool has_room_for_history(const struct engine *e, const struct slot *s) {
    const size_t bytes = slot_extra(&e->st, s)->history_bytes;
    return bytes == 0 || log_has_room(e->log, LOG_USE_CLAIM, LOG_DEATH_ROOM + bytes);
}

/* After next_ready has found nothing: true if only the disk can be the reason. */
static bool is_out_of_room(const struct queue *q, const struct claim *claim,
                           const struct claim_cursor *cursor) {
    return q->ready > 0 && cursor->reads > 0 && !q->paused_at && !claim->lock &&
           cursor->action == ISOLATED_DELIVER && !cursor->is_held_back;
}

/* Returns `storage`, or NULL if the claim is not tracked. */
static struct work_request *note_request(struct queue *q, int64_t now, const struct claim *claim,
                                         struct work_request *storage) {
    note_claimer(q, now, claim->worker_version);
    if (claim->worker_id == 0 || !queue_is_tracked(q))
        return NULL;
    *storage = (struct work_request){.now = now,
                                     .worker = claim->worker_id,
                                     .host = claim->host_id ? claim->host_id : claim->worker_id,
                                     .keeps_order = claim->keeps_order,
                                     .name = claim->worker,
                                     .address = claim->worker_address,
                                     .version = claim->worker_version,
                                     .port = claim->worker_port};
    return storage;
}

static void deliver(struct engine *e, struct slot *s, int64_t now, const struct claim *claim,
                    const struct claim_cursor *cursor, bool in_company) {
    struct queue *q = queue_at(&e->st, s->queue);
    const bool is_retry = slot_extra(&e->st, s)->retry_count > 0;
    selection_note_turn(q, s);
    hand_out(e, s, now, lease_of(q, now, claim), claim, in_company);
    if (queue_is_tracked(q))
        controller_note_delivery(e, s, cursor->request);
    claim_note(&e->st, q, s);
    budget_note(q, now, is_retry);
    rate_note(q, now);
}

enum err engine_claim(struct engine *e, int64_t now, struct span queue, const struct claim *claim,
                      uint64_t *ret_ids, size_t *ret_n) {
    assert(claim->count > 0 && claim->count <= LIMIT_BATCH);
    size_t n = 0, bytes = 0, record_bytes = 0;
    struct queue *q = queue_in_use(&e->st, queue);
    *ret_n = 0;
    if (!q || (claim->lock && !engine_key_is_held(e, now, claim->lock)))
        return OK;
    if (q->effective.is_push != claim->is_push)
        return ERR_PUSH_QUEUE;
    if (q->is_seeking || q->effective.archive.is_set ||
        (q->effective.forward_to.n > 0 && !e->is_forwarding))
        return OK;
    if (queue_is_tracked(q))
        controller_prepare_claim(e, q, now);

    struct work_request request;
    bool in_company = false;
    e->run = 0;
    log_verified_clear(e->log);
    struct claim_cursor cursor = {.reads = (uint32_t)claim->count + PARKED_READS_MAX,
                                  .horizon = log_prefetch_horizon(e->log),
                                  .request = note_request(q, now, claim, &request)};
    while (n < claim->count && circuit_allows(q, 1) > 0 && limits_allow(q, now, 1) > 0) {
        uint32_t i = next_ready(e, q, now, claim, &cursor);
        if (!i) {
            if (n == 0 && cursor.is_uncached)
                return ERR_UNCACHED;
            if (n == 0 && is_out_of_room(q, claim, &cursor))
                return ERR_DISK_FULL;
            break;
        }
        struct slot *s = slot_at(&e->st, i);
        bool is_alone = slot_extra(&e->st, s)->is_alone;
        if (n > 0 && (is_alone || bytes + s->payload_bytes > claim->bytes_max ||
                      record_bytes + slot_content_bytes(s) > record_bytes_max(claim) ||
                      !has_room_for_history(e, s)))
            break;
        if (!message_is_deliverable(e, s)) {
            damage_set_aside(e, i, now);
            continue;
        }
        if (n == 0 && claim->first_bytes_max && slot_content_bytes(s) > claim->first_bytes_max)
            return ERR_MEMORY_FULL;
        if (n == 0 && claim->is_one_shot && !begin_one_shot(e, q, now, claim, i, &cursor))
            return ERR_UNCACHED;
        if (n == 0)
            in_company = has_second(e, q, now, claim, i);
        const bool continues_key = allows_followers(&e->st, claim, s);
        bytes += s->payload_bytes;
        record_bytes += slot_content_bytes(s);
        deliver(e, s, now, claim, &cursor, in_company);
        health_note_delivery(e, s, claim->may_wrap_tasks);
        ret_ids[n++] = s->id;
        cursor.last = continues_key && !rewind_ends_batch(e, i) ? i : 0;
        if (is_alone)
            break;
    }
    *ret_n = n;
    health_note_claim(q, now, claim, n);
    limits_note_holding(q, now, n < claim->count);
    if (claim->is_held_back)
        *claim->is_held_back = n == 0 && cursor.is_held_back;
    rate_plan(e, q, now);
    (void)relieve(e, now); /* what died on the way may have filled another queue */
    return OK;
}

struct claim_info engine_claim_info(const struct engine *e, uint64_t id) {
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, id));
    const struct extra *x = slot_extra(&e->st, s);
    const struct letter_lease letter = letter_lease_of(&e->st, s);
    return (struct claim_info){.lease = letter.token ? letter.token : (uint32_t)s->deliveries,
                               .payload_bytes = s->payload_bytes,
                               .lease_until = letter.token ? letter.until : x->next_at,
                               .is_isolated = x->is_alone};
}
