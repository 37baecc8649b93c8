/* Deaths, as the broker's model has them: what becomes of the message, through exchanges or a queue's
 * own target, and what its envelope tells of it. */
#include "sim/broker_int.h"

#include <assert.h>
#include <string.h>

/* -- what x-death tells ------------------------------------------------------------------------------- */

static enum reason told_as(enum reason reason) {
    if (reason == REASON_PERMANENT || reason == REASON_REJECTED)
        return REASON_REJECTED;
    return reason == REASON_EXPIRED || reason == REASON_MAX_LENGTH ? reason : REASON_DELIVERY_LIMIT;
}

static void forget_death(struct broker_envelope *v, size_t i) {
    memmove(&v->deaths[i], &v->deaths[i + 1], (--v->death_count - i) * sizeof *v->deaths);
}

static void add_death(struct broker_envelope *v, const struct broker_death *d) {
    memmove(&v->deaths[1], &v->deaths[0], v->death_count++ * sizeof *v->deaths);
    v->deaths[0] = *d;
}

/* One entry for a queue and a reason, the newest first; over the most the oldest but the first goes. */
static void tell_death(struct broker_envelope *v, uint8_t queue, enum reason reason, int64_t now) {
    for (size_t i = 0; i < v->death_count; i++) {
        struct broker_death d = v->deaths[i];
        if (d.queue != queue || d.reason != reason)
            continue;
        d.count++;
        forget_death(v, i);
        add_death(v, &d);
        return;
    }
    struct broker_death d = {.queue = queue,
                             .reason = reason,
                             .is_first = v->death_count == 0,
                             .count = 1,
                             .at = now,
                             .exchange = v->exchange,
                             .key_count = (uint8_t)(v->key_count - v->bcc_count),
                             .expiration_ms = v->expiration_ms};
    memcpy(d.keys, v->keys, sizeof d.keys);
    if (v->death_count == ENVELOPE_DEATHS)
        forget_death(v, v->death_count - (v->deaths[v->death_count - 1].is_first ? 2 : 1));
    add_death(v, &d);
}

/* Seen from the newest death to the first one in that queue, none was a rejection. */
static bool closes_circle(const struct broker_envelope *v, uint8_t queue) {
    size_t i = 0;
    while (i < v->death_count && v->deaths[i].queue != queue)
        i++;
    if (i == v->death_count)
        return false;
    for (size_t k = 0; k <= i; k++)
        if (v->deaths[k].reason == REASON_REJECTED)
            return false;
    return true;
}

/* -- where it goes -------------------------------------------------------------------------------------- */

#define LONG_STORY 100

struct ways {
    const struct doing *observed; /* or NULL */
    size_t n;
    uint64_t queues[BROKER_QUEUES];
    bool by_exchange;
    bool has_no_room; /* there is a target, and it is full */
    struct broker_envelope envelope;
    struct broker_trail trail;
    uint8_t priority; /* as it was asked for, or else as it was */
};

static size_t first_since_redrive(const struct broker_trail *t) {
    size_t i = t->n;
    while (i > 0 && t->reasons[i - 1] != REASON_MANUAL)
        i--;
    return i;
}

static bool is_repeat(const struct broker_trail *t, size_t first, size_t index) {
    while (t->queues[first] != t->queues[index])
        first++;
    return first < index;
}

/* A full trail loses its oldest repeated visit, or else its second entry if that precedes the last mark. This world has no masks. */
static bool extend_trail(struct broker_trail *t, uint64_t queue, enum reason reason) {
    if (t->n == TRAIL_MAX) {
        const size_t recent = reason == REASON_MANUAL ? TRAIL_MAX + 1 : first_since_redrive(t);
        size_t lost = 1;
        while (lost < t->n &&
               (lost + 1 == recent || !is_repeat(t, lost < recent ? 0 : recent, lost)))
            lost++;
        if (lost == t->n && (recent == 1 || recent == 2))
            return false;
        t->n--;
        for (size_t i = lost < TRAIL_MAX ? lost : 1; i < t->n; i++) {
            t->queues[i] = t->queues[i + 1];
            t->reasons[i] = t->reasons[i + 1];
        }
    }
    t->queues[t->n] = queue;
    t->reasons[t->n++] = reason;
    return true;
}

/* The trail with the mark that the first move after a redrive adds. */
static struct broker_trail marked_trail(const struct broker_message *x, bool by_exchange) {
    struct broker_trail t = x->trail;
    const bool is_first = x->sent_again && (x->reason == REASON_NONE || !x->saved.max_retries);
    if (is_first && (by_exchange || t.n + 2 <= TRAIL_MAX) &&
        (t.n == 0 || t.queues[t.n - 1] != x->queue))
        (void)extend_trail(&t, x->queue, REASON_MANUAL);
    return t;
}

static bool is_new_since_redrive(const struct broker_message *x, uint64_t queue) {
    struct broker_trail t = marked_trail(x, true);
    size_t i = first_since_redrive(&t);
    if (i == 0 || queue == x->queue)
        return false;
    while (i < t.n && t.queues[i] != queue)
        i++;
    return i == t.n && extend_trail(&t, x->queue, REASON_EXPIRED);
}

static void find_by_exchange(struct broker_run *r, const struct broker_message *x,
                             const struct broker_queue *q, const struct settings *s,
                             enum reason reason, struct ways *w) {
    struct broker *b = r->b;
    struct broker_envelope *v = &w->envelope;
    w->by_exchange = true;
    if (!v->is_there) /* it did not come through AMQP: as if it was published to its queue */
        *v = (struct broker_envelope){
            .is_there = true, .key_count = 1, .keys = {q->name.text}, .expiration_ms = -1};
    if (v->priority)
        w->priority = v->priority;
    enum reason as = told_as(reason);
    tell_death(v, q->name.text, as, r->op->now);
    v->exchange = (uint8_t)s->dlx;
    v->expiration_ms = -1;
    if (s->dlrk >= 0) {
        v->keys[0] = (uint8_t)s->dlrk;
        v->key_count = 1;
        v->bcc_count = 0;
    }
    struct place name = {.vhost = q->name.vhost, .text = (uint8_t)s->dlx};
    const struct broker_exchange *dlx = broker_exchange_at(b, name);
    const struct broker_keys keys = {v->keys, v->key_count, x->headers, v};
    uint64_t found[BROKER_QUEUES];
    size_t n = dlx ? broker_route(b, dlx, &keys, found) : 0;
    for (size_t i = 0; i < n; i++)
        if (as == REASON_REJECTED || is_new_since_redrive(x, found[i]) ||
            !closes_circle(v, broker_queue_of(b, found[i])->name.text))
            w->queues[w->n++] = found[i];
}

/* It died there of that, and was not rejected since. */
static bool comes_back(const struct broker_trail *t, uint64_t queue, enum reason reason) {
    for (size_t i = t->n; i > first_since_redrive(t); i--) {
        if (t->reasons[i - 1] == REASON_PERMANENT || t->reasons[i - 1] == REASON_REJECTED)
            return false;
        if (t->queues[i - 1] == queue && t->reasons[i - 1] == reason)
            return true;
    }
    return false;
}

static void find_by_target(struct broker_run *r, const struct broker_queue *q, enum reason reason,
                           struct ways *w) {
    if (q->native.target < 0)
        return;
    const struct broker_queue *to =
        broker_queue_in_use(r->b, (struct place){.text = (uint8_t)q->native.target});
    if (to && to != q && w->trail.n < TRAIL_MAX && !comes_back(&w->trail, to->number, reason))
        w->queues[w->n++] = to->number;
}

uint8_t broker_priority_there(struct broker *b, const struct broker_queue *q, uint8_t priority) {
    return q->is_declared ? broker_priority_in(b, q, priority) : priority;
}

static bool became_letter(const struct doing *d, uint64_t queue) {
    for (size_t i = 0; d && i < d->to_count; i++)
        if (d->to[i] == queue)
            return d->is_letter[i];
    return false;
}

/* Its time there leads on, or it had been there before it first was where it comes from. */
static bool is_on_its_way(struct broker *b, const struct broker_message *x, uint64_t from,
                          const struct ways *w) {
    const struct broker_queue *to = broker_queue_of(b, x->queue);
    const struct broker_policy *policy;
    bool leads_on =
        broker_settings(b, to, &policy).dlx >= 0 ||
        (to->native.target >= 0 && to->native.policy.target_reasons & 1U << REASON_EXPIRED);
    size_t i = first_since_redrive(&x->trail);
    while (i < x->trail.n && x->trail.queues[i] != from && x->trail.queues[i] != to->number)
        i++;
    for (size_t k = 0; k < w->n; k++) /* a retry that returns */
        if (w->queues[k] == x->saved.queue && w->observed && w->observed->is_plain_move &&
            !became_letter(w->observed, to->number))
            return true;
    return from == to->number ||
           (x->expires_at && leads_on && !became_letter(w->observed, to->number)) ||
           (i < x->trail.n && x->trail.queues[i] == to->number);
}

static void copy_to(struct broker_run *r, const struct broker_message *original,
                    struct broker_queue *q, struct place from, const struct ways *w,
                    bool was_letter) {
    struct broker_message *x = broker_put(r, q);
    x->tag = original->tag;
    x->bytes = original->bytes;
    x->headers = original->headers;
    x->envelope = original->envelope;
    x->trail = original->trail;
    x->saved = original->saved;
    x->has_origin = true;
    x->origin = from;
    x->priority = broker_priority_there(r->b, q, w->priority);
    x->died_at = original->died_at;
    x->reason = original->reason;
    x->redrive_count = original->redrive_count;
    x->sent_again = original->sent_again;
    broker_set_ttl(r, x, -1);
    x->has_moved = x->died_at && x->reason != REASON_NONE && !original->is_released &&
                   !is_on_its_way(r->b, x, broker_queue_at(r->b, from)->number, w);
    if (!x->has_moved && was_letter)
        x->redrive_count = 0;
    if (!x->has_moved)
        return;
    if (original->has_moved && !is_same_place(original->source, from) &&
        !is_same_place(original->origin, q->name))
        x->origin = original->origin;
    x->created_at = original->created_at;
    x->failure = original->failure;
    x->deliveries = x->deliveries_before = original->deliveries;
    x->source = original->source;
    x->has_source = original->has_moved && !is_same_place(x->source, q->name);
}

void broker_take_origin(struct broker_message *x, struct place from, struct place to) {
    if (!x->has_origin) {
        x->has_origin = true;
        x->origin = from;
    } else if (is_same_place(x->origin, to)) {
        x->has_origin = false;
    }
}

/* Dead by now in the same frame: the first queue found gets the message itself, the others copies. */
static void move_on(struct broker_run *r, struct broker_message *x, enum reason reason,
                    const struct ways *w) {
    struct broker *b = r->b;
    struct broker_queue *q = broker_queue_of(b, x->queue);
    struct broker_queue *to = broker_queue_of(b, w->queues[0]);
    struct place from = q->name;
    /* A letter without a source belongs to the queue that stores it, and keeps that owner. */
    const bool keeps_owner =
        x->state != STATE_DEAD && x->has_moved && !x->has_source && !broker_has_copies(b, x);
    const bool was_letter = x->state == STATE_DEAD || x->has_moved || x->is_released;
    q->ledger.moved_out++;
    to->ledger.moved_in++;
    if (w->by_exchange)
        x->envelope = w->envelope;
    x->trail = w->trail;
    (void)extend_trail(&x->trail, q->number, reason);
    if (!x->has_source && x->state == STATE_DEAD)
        x->saved = (struct broker_saved){x->ttl_ms, x->max_retries, x->priority, q->number};
    if (!x->has_source)
        x->source = x->state == STATE_DEAD || keeps_owner || !x->has_origin ? from : x->origin;
    if (x->state == STATE_DEAD || !x->has_moved)
        x->failure = x->id << 32 | x->moves;
    broker_take_origin(x, from, to->name);
    x->moves++;
    x->is_resent_in_place = false;
    x->moved_from = from;
    x->moved_to = to->name;
    x->queue = to->number;
    x->state = STATE_PENDING;
    x->next_at = 0;
    x->retry_count = 0;
    x->max_retries = to->native.policy.max_retries;
    x->priority = broker_priority_there(b, to, w->priority);
    x->deliveries_before = x->deliveries;
    x->untried = 0;
    x->sent_again = x->sent_again && x->reason == REASON_NONE; /* it was only delayed */
    x->is_unroutable = false;
    broker_set_ttl(r, x, -1);
    x->has_moved = x->died_at && x->reason != REASON_NONE && !x->is_released && x->has_origin &&
                   !is_on_its_way(b, x, q->number, w);
    x->has_source = x->has_moved && !is_same_place(x->source, to->name);
    broker_touch(r, x);
    struct broker_message original = *x;
    x->is_released = false;
    for (size_t i = 1; i < w->n; i++)
        copy_to(r, &original, broker_queue_of(b, w->queues[i]), from, w, was_letter);
    if (w->by_exchange) /* behind what is there already */
        broker_find(b, original.id)->arrival = b->next_id++;
}

static bool is_worked_on(const struct broker *b, const struct broker_queue *q) {
    bool is = q->ledger.succeeded > 0 || q->failures > 0;
    for (size_t i = 0; i < b->message_count; i++)
        is |= b->messages[i].queue == q->number && b->messages[i].state == STATE_PROCESSING;
    return is;
}

/* Time let go of it in a queue where nobody ever worked: that is no death. */
static bool was_delayed(struct broker *b, const struct broker_queue *q, enum reason reason,
                        const struct ways *w) {
    if (reason != REASON_EXPIRED || w->n == 0 || is_worked_on(b, q))
        return false;
    return w->observed && w->observed->is_plain_move;
}

static void rest(struct broker_run *r, struct broker_message *x, enum reason reason) {
    x->state = STATE_DEAD;
    x->is_released = false;
    x->reason = reason;
    x->is_retry = x->is_alone = x->in_company = false;
    x->next_at = 0;
    x->died_at = r->op->now;
    broker_touch(r, x);
}

static bool went_to(const struct doing *d, uint64_t queue) {
    for (size_t i = 0; i < d->to_count; i++)
        if (d->to[i] == queue)
            return true;
    return false;
}

/* Without queues that are full and refuse. Which ones were, in the middle of a tick, the engine says: it
 * is the order of what is due at once. */
static void leave_full_out(struct broker_run *r, const struct broker_message *x,
                           const struct doing *d, struct ways *w) {
    size_t n = 0;
    for (size_t i = 0; i < w->n; i++) {
        const struct broker_queue *to = broker_queue_of(r->b, w->queues[i]);
        bool may_refuse =
            broker_overflow(r->b, to) != LENGTH_DROP_HEAD || to->native.policy.messages_max > 0;
        bool engine_says = r->op->kind == BROKER_TICK && may_refuse && d;
        bool takes = engine_says ? went_to(d, to->number) : broker_takes(r->b, to, x->bytes);
        if (takes)
            w->queues[n++] = w->queues[i];
    }
    w->n = n;
}

static void find_ways(struct broker_run *r, struct broker_message *x, enum reason reason,
                      const struct doing *d, struct ways *w) {
    const struct broker_queue *q = broker_queue_of(r->b, x->queue);
    const struct broker_policy *policy;
    struct settings s = broker_settings(r->b, q, &policy);
    *w = (struct ways){.observed = d,
                       .envelope = x->envelope,
                       .trail = marked_trail(x, s.dlx >= 0),
                       .priority = x->priority};
    if (s.dlx >= 0)
        find_by_exchange(r, x, q, &s, reason, w);
    else
        find_by_target(r, q, reason, w);
    bool has_target = !w->by_exchange && w->n > 0;
    leave_full_out(r, x, d, w);
    if (has_target && d && !d->went && x->deliveries + x->redrive_count > LONG_STORY)
        w->n = 0; /* it does not fit a frame with its story, perhaps: the engine says */
    if (r->op->full && d && !d->went) /* a move needs disk space: the engine decides */
        w->n = 0;
    w->has_no_room = has_target && w->n == 0;
    x->is_unroutable = w->by_exchange && w->n == 0;
}

bool broker_has_way(struct broker_run *r, const struct broker_message *x) {
    static struct ways w;
    const struct broker_queue *q = broker_queue_of(r->b, x->queue);
    const struct broker_policy *policy;
    struct settings s = broker_settings(r->b, q, &policy);
    w = (struct ways){
        .envelope = x->envelope, .trail = marked_trail(x, s.dlx >= 0), .priority = x->priority};
    if (s.dlx >= 0)
        find_by_exchange(r, x, q, &s, x->reason, &w);
    for (size_t i = 0; i < w.n; i++) {
        const struct broker_queue *to = broker_queue_of(r->b, w.queues[i]);
        if (broker_overflow(r->b, to) == LENGTH_DROP_HEAD && !to->native.policy.messages_max)
            return true;
    }
    return false;
}

/* -- dying ------------------------------------------------------------------------------------------------ */

/* AMQP's queues keep no letters that nobody rejected, unless they have somewhere to go, or are asked to. */
static bool is_discarded(struct broker *b, const struct broker_queue *q,
                         const struct broker_message *x, enum reason reason) {
    if (broker_is_resent(x) || (q->native.target >= 0 && (x->has_moved || x->is_released)))
        return false;
    const struct broker_policy *policy;
    struct settings s = broker_settings(b, q, &policy);
    return q->is_declared && s.dlx < 0 && !s.keeps &&
           (reason == REASON_EXPIRED || reason == REASON_MAX_LENGTH);
}

static struct doing *take_death(struct broker_run *r, const struct broker_message *x) {
    struct doing *d = broker_doing(r, x->id, -1);
    if (d)
        d->is_taken = true;
    else
        broker_object(r, "message %llu should have died", (unsigned long long)x->id);
    return d;
}

/* `is_exhausted`: it ran out of deliveries, and the last consumer reported no error. */
static void dead_letter(struct broker_run *r, struct broker_message *x, enum reason reason,
                        bool has_failed, bool is_exhausted) {
    static struct ways w;
    if (!broker_frame(r))
        return;
    struct broker_queue *q = broker_queue_of(r->b, x->queue);
    const struct broker_policy *policy;
    bool has_waited = x->is_unrouted;
    x->is_unrouted = false;
    struct doing *death = take_death(r, x);
    find_ways(r, x, reason, death, &w);
    if (x->is_unroutable && broker_settings(r->b, q, &policy).strategy == 1) {
        q->failures += has_failed;
        broker_wait_for_route(r, x, reason, has_waited);
        return;
    }
    if (w.n == 0 && !w.has_no_room && !has_waited && is_discarded(r->b, q, x, reason)) {
        q->ledger.discarded++;
        q->has_discarded |= death && death->is_restorable;
        q->expired += reason == REASON_EXPIRED;
        q->max_length += reason == REASON_MAX_LENGTH;
        broker_remove(r->b, x);
        return;
    }
    const bool keeps_cause = x->has_moved && !broker_has_copies(r->b, x);
    const bool is_evicted = reason == REASON_EXPIRED || reason == REASON_MAX_LENGTH;
    if (keeps_cause ? is_evicted && w.n > 0 : was_delayed(r->b, q, reason, &w)) {
        x->is_retry = x->is_alone = x->in_company = false;
        move_on(r, x, reason, &w);
        return;
    }
    const bool is_replayed_copy = x->is_resent_in_place && !has_waited && !x->has_source &&
                                  x->saved.queue && x->saved.queue != q->number;
    if (broker_has_copies(r->b, x) || x->is_released ||
        is_replayed_copy) { /* the failure is this queue's own */
        x->has_source = false;
        if (w.n > 0 && !is_same_place(x->origin, broker_queue_of(r->b, w.queues[0])->name))
            x->has_origin = false;
    }
    const enum reason stored = (is_exhausted || is_evicted) && keeps_cause ? x->reason : reason;
    q->deaths_by[stored]++;
    q->failures += has_failed;
    rest(r, x, stored);
    if (w.n > 0)
        move_on(r, x, reason, &w);
}

void broker_die(struct broker_run *r, struct broker_message *x, enum reason reason,
                bool has_failed) {
    dead_letter(r, x, reason, has_failed, reason == REASON_DELIVERY_LIMIT);
}

void broker_arrive_dead(struct broker_run *r, struct broker_message *x) {
    static struct ways w;
    find_ways(r, x, REASON_MAX_LENGTH, take_death(r, x), &w);
    broker_queue_of(r->b, x->queue)->deaths_by[REASON_MAX_LENGTH]++;
    rest(r, x, REASON_MAX_LENGTH);
    if (w.n > 0)
        move_on(r, x, REASON_MAX_LENGTH, &w);
}

/* -- failing ------------------------------------------------------------------------------------------------ */

/* What costs no attempt waits as after the first one. */
static int64_t backoff_of(const struct policy *p, unsigned failures) {
    failures = failures ? failures : 1;
    int64_t ms = p->backoff.base_ms;
    for (unsigned i = 0; i < failures && p->backoff.kind == BACKOFF_EXPONENTIAL; i++)
        ms = ms * p->backoff.factor_milli / 1000;
    return ms;
}

static void back(struct broker_run *r, struct broker_message *x, struct broker_queue *q) {
    if (!broker_frame(r))
        return;
    q->failures++;
    x->state = STATE_PENDING;
    x->is_retry = true;
    x->in_company = false;
    x->next_at = r->op->now + backoff_of(&q->native.policy, x->retry_count);
    broker_touch(r, x);
}

/* No step configures 20, the default of a quorum queue. */
int64_t broker_deliveries_left(struct broker *b, const struct broker_queue *q,
                               const struct broker_message *x) {
    const struct broker_policy *policy;
    int64_t limit = broker_settings(b, q, &policy).limit;
    return limit < 0 || limit == 20
               ? INT64_MAX
               : limit + 1 - (x->deliveries - x->deliveries_before - x->untried);
}

/* No message of this world has its own max_retries. An x-delivery-limit of 0 allows one delivery. */
static bool has_exact_limit(struct broker *b, const struct broker_queue *q,
                            const struct broker_message *x) {
    const struct broker_policy *policy;
    return x->max_retries == 1 || broker_settings(b, q, &policy).limit == 0;
}

void broker_fail(struct broker_run *r, struct broker_message *x, bool is_lease, bool permanent,
                 bool has_error) {
    struct broker_queue *q = broker_queue_of(r->b, x->queue);
    bool is_last = x->retry_count + 1 >= x->max_retries;
    if (broker_is_at_end(r))
        return;
    x->is_alone = false;
    int64_t left = broker_deliveries_left(r->b, q, x);
    bool is_spared = is_lease && x->in_company && !has_exact_limit(r->b, q, x);
    if (!permanent && is_last && is_spared && left > 0) {
        /* Perhaps it was another one: it gets one more chance, alone. */
        if (x->retry_count + 2 <= x->max_retries)
            x->retry_count++;
        x->is_alone = true;
        back(r, x, q);
        return;
    }
    x->retry_count++;
    if (permanent) {
        broker_die(r, x, REASON_PERMANENT, true);
    } else if (is_last && !is_spared) {
        dead_letter(r, x, is_lease ? REASON_LEASE_EXPIRED : REASON_MAX_RETRIES, true, !has_error);
    } else if (left <= 0) {
        dead_letter(r, x, REASON_DELIVERY_LIMIT, true, !has_error);
    } else {
        x->is_alone = is_lease && (x->retry_count + 1 >= x->max_retries || left == 1);
        back(r, x, q);
    }
}

/* -- lengths ------------------------------------------------------------------------------------------------- */

int broker_overflow(struct broker *b, const struct broker_queue *q) {
    const struct broker_policy *policy;
    int overflow = broker_settings(b, q, &policy).overflow;
    bool is_quorum = q->is_declared && q->declare.is_quorum;
    bool drops = overflow < 0 || (overflow == LENGTH_REJECT_PUBLISH_DLX && is_quorum);
    return drops ? LENGTH_DROP_HEAD : overflow;
}

bool broker_is_over(struct broker *b, struct broker_queue *q) {
    const struct broker_policy *policy;
    struct settings s = broker_settings(b, q, &policy);
    uint64_t n = 0, bytes = 0;
    for (size_t i = 0; i < b->message_count; i++) {
        const struct broker_message *x = &b->messages[i];
        if (x->queue != q->number || !broker_is_ready(x) || broker_is_resent(x))
            continue;
        n++;
        bytes += x->bytes;
    }
    bool is_long =
        (s.length >= 0 && n > (uint64_t)s.length) || (s.bytes >= 0 && bytes > (uint64_t)s.bytes);
    return is_long && broker_overflow(b, q) == LENGTH_DROP_HEAD;
}

/* What came back is no new message: only a classic queue loses it, and not what died or failed, or waited
 * for its time. */
static bool may_lose(const struct broker_queue *q, const struct broker_message *x) {
    bool is_classic = q->is_declared && !q->declare.is_quorum;
    bool has_waited = x->next_at > 0 && x->next_at >= x->updated_at;
    return !broker_is_resent(x) && !has_waited && x->retry_count == 0 &&
           (is_classic || x->deliveries == x->deliveries_before);
}

/* The lowest priority; of those the one that is there for longest. */
struct broker_message *broker_head(struct broker *b, const struct broker_queue *q) {
    struct broker_message *head = NULL;
    for (size_t i = 0; i < b->message_count; i++) {
        struct broker_message *x = &b->messages[i];
        if (x->queue != q->number || !broker_is_ready(x) || !may_lose(q, x))
            continue;
        if (!head || x->priority < head->priority ||
            (x->priority == head->priority && x->arrival < head->arrival))
            head = x;
    }
    return head;
}

void broker_lose_head(struct broker_run *r, struct doing *d) {
    struct broker_message *x = broker_find(r->b, d->id);
    struct broker_queue *q = x ? broker_queue_of(r->b, x->queue) : NULL;
    const struct broker_message *head = q ? broker_head(r->b, q) : NULL;
    if (!q || !broker_is_over(r->b, q))
        broker_object(r, "message %llu was dropped from a queue that is not too long",
                      (unsigned long long)d->id);
    else if (head != x)
        broker_object(r, "message %llu was dropped from queue %s, whose head is %llu",
                      (unsigned long long)d->id, place_words(q->name),
                      head ? (unsigned long long)head->id : 0);
    else
        broker_die(r, x, REASON_MAX_LENGTH, false);
}

bool broker_is_evicted_letter(struct broker *b, const struct doing *d) {
    const struct broker_message *x = d->is_at_limit && !d->to_count ? broker_find(b, d->id) : NULL;
    return x && x->state == STATE_PENDING && x->has_moved && !broker_has_copies(b, x);
}

void broker_relieve(struct broker_run *r) {
    size_t n = 0;
    for (size_t i = 0; i < r->op->doing_count && !r->is_cut && !r->wrong[0]; i++) {
        struct doing *d = &r->op->doings[i];
        if (d->is_taken || (d->kind != DOING_LENGTH && !broker_is_evicted_letter(r->b, d)))
            continue;
        broker_lose_head(r, d);
        n++;
    }
    bool may_go_on = r->op->full || n >= LIMIT_RELIEVE_MESSAGES ||
                     r->op->end - r->op->begin > LIMIT_RELIEVE_BYTES;
    for (size_t i = 0; i < r->b->queue_count && !r->is_cut && !may_go_on; i++)
        if (broker_is_over(r->b, &r->b->queues[i]) && broker_head(r->b, &r->b->queues[i]))
            broker_object(r, "queue %s is too long", place_words(r->b->queues[i].name));
}
