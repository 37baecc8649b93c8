#include "engine/delivery/controller.h"

#include "engine/delivery/attempt_time.h"
#include "engine/delivery/circuit.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/pushback.h"
#include "engine/delivery/recovery.h"
#include "engine/delivery/suspension.h"
#include "engine/inspect/causes/failing.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "model/content/mask.h"
#include "model/content/quotes.h"
#include "model/dialect/workflow.h"
#include "model/policy/policy_extensions.h"
#include "model/stacktrace/defect.h"

#include <sys/param.h>

enum { POISON_KEPT_MS = 60 * 60 * 1000 };

/* The result is valid until the next read. */
static struct record_message read_head(struct engine *e, const struct slot *s) {
    struct record_message m;
    read_message_but(e, s, 0, &e->keys, &m);
    return m;
}

static uint32_t hash_key(const struct engine *e, struct span key) {
    return key.n > 0 ? key_of_hash(hash64(key, e->st.hash_seed), false) : 0;
}

/* Gives the event the message's key or, under `protect`, the name of its task. */
static void set_key(const struct engine *e, const struct slot *s, struct span key,
                    struct span task_name, struct delivery_end *end) {
    const bool is_task =
        key.n == 0 && task_name.n > 0 && queue_at(&e->st, s->queue)->effective.protects;
    scope_text_set(&end->key, is_task ? task_name : key);
    end->delivery->key =
        is_task ? key_of_hash(hash64(task_name, e->st.hash_seed), true) : hash_key(e, key);
}

/* The same for a message whose task is not known yet. The payload is read only if the headers have no name. */
static void read_key(struct engine *e, const struct slot *s, struct delivery_end *end) {
    struct record_message m = read_head(e, s);
    struct buf name = {.max = SIZE_MAX};
    if (m.key.n == 0 && queue_at(&e->st, s->queue)->effective.protects &&
        !task_name_in_headers(m.headers, &name)) {
        read_message_head(e, s, &e->keys, &m);
        (void)task_name_in_payload(m.headers, m.payload, &name);
    }
    set_key(e, s, m.key, buf_span(&name), end);
    buf_release(&name);
}

static bool watches_tasks(struct queue *q, int64_t now) {
    return q->effective.protects && protection_watches_tasks(protection_of(q), &q->effective, now);
}

/* -- deliveries ------------------------------------------------------------------------------- */

void controller_prepare_claim(struct engine *e, struct queue *q, int64_t now) {
    circuit_due(e, q, now);
    pushback_due(e, q, now);
}

void controller_note_request(struct queue *q, struct work_request *r) {
    r->is_protected = !r->keeps_order && queue_protects_now(q, r->now);
    if (r->is_protected)
        protection_note_request(protection_of(q), r);
}

void controller_note_delivery(struct engine *e, const struct slot *s,
                              const struct work_request *r) {
    struct queue *q = queue_at(&e->st, s->queue);
    circuit_note_delivery(q);
    if (r == NULL)
        return;
    if (q->effective.is_push)
        pushback_note_delivery(q, s);
    struct tracked_delivery *d = delivery_begin(&e->st, s);
    /* The key costs a read of the log, and a success matters only for a key that has failed. */
    if (!d->is_known && d->key == 0 &&
        (q->effective.base.breaker.is_on ||
         (r->is_protected && protection_has_keys(protection_of(q)))))
        d->key = hash_key(e, read_head(e, s).key);
    d->is_misplaced = false;
    if (r->is_protected)
        protection_note_delivery(protection_of(q), r, d);
    if (!r->is_steady) /* the worker may be new */
        queue_memory_update(q);
    d->is_known = true;
    d->claimed_at = r->now;
    d->worker = r->worker;
    d->host = r->host;
    d->version = r->version_number & 15U;
    d->keeps_order = r->keeps_order;
    if (d->was_suspended)
        suspension_note_change(e, q, r->now, false);
}

struct delivery_end delivery_end_of(struct engine *e, const struct slot *s, int64_t now,
                                    enum delivery_result result) {
    struct delivery_end end = {.result = result, .now = now};
    struct queue *q = queue_at(&e->st, s->queue);
    if (!queue_is_tracked(q))
        return end;
    const struct extra *x = slot_extra(&e->st, s);
    /* A letter in a dead-letter queue keeps the time of a failure elsewhere. */
    if (s->is_resent || x->retry_count > 0 || (x->first_failed_at && !x->letter))
        end.repeated_since = MAX(x->first_failed_at, 1);
    end.delivery = delivery_need(&e->st, s);
    /* After a restart, the time of the message's last change may be that of an extension. An old job must not pass for a probe. */
    if (!end.delivery->is_known && s->state == STATE_PROCESSING &&
        (s->was_extended || q->breaker != BREAKER_CLOSED))
        end.delivery->claimed_at = attempt_claimed_at(e, s);
    end.is_ordered = result == DELIVERY_FAILED && !s->is_resent && slot_is_ordered(&e->st, s);
    /* A name is read now and not at the claim, because a worker may prefetch many tasks before the first one fails. */
    if (watches_tasks(q, now) && result == DELIVERY_SUCCEEDED && end.delivery->key == 0 &&
        message_prefetch(e, s, PREFETCH_RECORD))
        read_key(e, s, &end);
    return end;
}

struct judgement controller_judge(struct engine *e, const struct slot *s, struct span key,
                                  const struct failed_task *task, const struct record_event *error,
                                  struct delivery_end *end) {
    struct queue *q = queue_at(&e->st, s->queue);
    struct tracked_delivery *d = end->delivery;
    end->is_for_protection &= d != NULL && !d->keeps_order && message_may_be_protected(e, s) &&
                              (q->effective.protects || end->is_for_breaker);
    if (!end->is_for_protection)
        return (struct judgement){0};
    end->is_retry_copy = !d->has_failed && task->is_retry_copy;
    set_key(e, s, key, buf_span(&task->name), end);
    d->is_lost = end->is_lost;
    d->is_defect = false;
    if (!queue_protects_now(q, end->now))
        return (struct judgement){0};
    struct retry_facts facts = retry_facts_of(e, s, d, end->now);
    facts.had_neighbors = end->had_neighbors;
    /* Parsing each trace would slow a storm of failures. */
    d->is_defect = protection_is_lone(protection_of(q), &facts) &&
                   error_is_defect(error->error_class, error->detail);
    return protection_judge(protection_of(q), &facts);
}

void controller_note_end(struct engine *e, struct queue *q, const struct delivery_end *end) {
    struct tracked_delivery *d = end->delivery;
    if (d == NULL)
        return;
    if (queue_may_protect(q)) {
        protection_note_end(protection_of(q), &q->effective, end, queue_protects_now(q, end->now));
        if (q->suspended > 0 || d->was_suspended || end->result == DELIVERY_FAILED)
            suspension_note_change(e, q, end->now,
                                   d->was_suspended && end->result == DELIVERY_SUCCEEDED);
    }
    circuit_note_end(e, q, end);
    if (!q->effective.is_push)
        return;
    if (end->repeated_since != 0 && span_equal_str(end->cause, "Timeout"))
        guard_of(q)->slow_retry_at = end->now;
    recovery_note_end(e, q, end);
    pushback_note_end(e, q, end);
}

void controller_note_stored(struct engine *e, const struct slot *s, int64_t now) {
    recovery_plan_probe(e, queue_at(&e->st, s->queue), now);
    if (!message_may_be_protected(e, s))
        return;
    struct delivery_end end =
        delivery_end_of(e, s, MAX(now, (int64_t)s->updated_at), DELIVERY_FAILED);
    if (!end.delivery || end.delivery->is_known || end.delivery->key != 0)
        return;
    read_key(e, s, &end);
    protection_note_stored(protection_of(queue_at(&e->st, s->queue)), &end);
}

void controller_due(struct engine *e, struct queue *q, int64_t now) {
    controller_prepare_claim(e, q, now);
    struct guard *g = q->guard;
    if (g == NULL || g->review_at == 0 || g->review_at > now)
        return;
    g->review_at = 0;
    suspension_review(e, q, now);
    recovery_step(e, q, now);
}

/* -- the reasons to hold work back ------------------------------------------------------------ */

static struct slowdown find_slowdown(const struct queue *q) {
    const struct guard *g = q->guard;
    if (q->breaker != BREAKER_CLOSED)
        return (struct slowdown){
            .kind = SLOWDOWN_BREAKER, .since = circuit_open_since(q), .error = q->breaker_cause};
    const struct throttle_view t = throttle_view_of(q);
    if (t.until && throttle_is_stalled(&g->throttle))
        return (struct slowdown){.kind = SLOWDOWN_THROTTLED, .since = t.since, .error = t.cause};
    if (!g || !g->protection || !queue_may_protect(q))
        return (struct slowdown){0};
    /* A slowdown raises the breaker's alert, which suspended retries alone do not justify. */
    const struct slowdown s = protection_slowdown(g->protection);
    if (s.is_suspension && !q->effective.protects)
        return (struct slowdown){0};
    /* A task whose failures are final has no retries. */
    if (s.is_task && q->suspended == 0)
        return (struct slowdown){0};
    return s;
}

struct slowdown slowdown_of(const struct queue *q) {
    struct slowdown s = find_slowdown(q);
    if (s.kind == SLOWDOWN_WORKER && q->effective.is_push) /* the server is its only worker */
        s.kind = SLOWDOWN_OUTAGE;
    if (s.kind == SLOWDOWN_NONE || !policy_extension(q->extensions, "mask"))
        return s;
    /* A key may equal a masked field, and the error may predate the mask. */
    if (s.kind == SLOWDOWN_KEY)
        s.name = (struct span){0};
    if (s.error.n > 0 && !quotes_is_class_name(s.error))
        s.error = span_str(MASK_PLACEHOLDER);
    return s;
}

void engine_queue_unthrottle(struct engine *e, int64_t now, struct span queue) {
    struct queue *q = queue_by_name(&e->st, queue);
    if (!q || !q->guard)
        return;
    q->guard->throttle = (struct throttle){0};
    suspension_reset(e, q, now);
    if (q->ready > 0)
        queue_wake(&e->st, q);
}

/* -- workers ---------------------------------------------------------------------------------- */

bool tracking_keeps_order(const struct engine *e, const struct slot *s) {
    const struct tracked_delivery *d = delivery_find(&e->st, s);
    return d != NULL && d->keeps_order;
}

void tracking_forget_worker(struct engine *e, const struct slot *s) {
    struct tracked_delivery *d = delivery_find(&e->st, s);
    if (d != NULL)
        d->worker = 0;
}

void tracking_note_lost_worker(struct engine *e, const struct slot *s, int64_t now) {
    if (s->lost_worker && tries_of(&e->st, s) > 1)
        guard_of(queue_at(&e->st, s->queue))->poison_at = now;
}

bool queue_has_had_poison(const struct queue *q, int64_t now) {
    const int64_t at = q->guard != NULL ? q->guard->poison_at : 0;
    return at != 0 && now - at < POISON_KEPT_MS;
}
