#include "engine/inspect/routing/dead_letter_route.h"

#include "engine/inspect/routing/redrive_mark.h"
#include "engine/inspect/routing/route.h"
#include "engine/inspect/routing/trail.h"
#include "engine/store/envelopes.h"
#include "engine/topics.h"
#include "model/scope.h"

/* As x-death has them. */
static enum reason reason_of(enum reason reason) {
    switch (reason) {
    case REASON_PERMANENT:
    case REASON_REJECTED:
        return REASON_REJECTED;
    case REASON_EXPIRED:
    case REASON_MAX_LENGTH:
        return reason;
    case REASON_NONE:
    case REASON_MAX_RETRIES:
    case REASON_DELIVERY_LIMIT:
    case REASON_LEASE_EXPIRED:
    case REASON_UNROUTABLE:
    case REASON_MANUAL:
        break;
    }
    return REASON_DELIVERY_LIMIT;
}

/* True if the message was redriven and has not been in `to` since. A trail that cannot record the move would not end a cycle. */
static bool is_new_since_redrive(const struct engine *e, struct span trail,
                                 const struct queue *from, const struct queue *to) {
    const struct span recent = trail_since_redrive(trail);
    uint8_t extended[TRAIL_MAX * TRAIL_ENTRY_BYTES];
    size_t bytes;
    return recent.n < trail.n && to != from && !trail_includes(recent, to->number) &&
           trail_extend(e, trail, from->number, REASON_EXPIRED, extended, &bytes);
}

/* Without those that would close a circle. */
static size_t leave_cycles_out(const struct engine *e, struct routes *r, const struct envelope *v,
                               struct span trail, const struct queue *from, struct span own_vhost) {
    size_t n = 0;
    for (size_t i = 0; i < r->n; i++) {
        struct span vhost, name;
        scope_split(span_of(r->queues[i]->name, r->queues[i]->name_bytes), &vhost, &name);
        if (!span_equal(vhost, own_vhost) || !envelope_makes_cycle(v, name) ||
            is_new_since_redrive(e, trail, from, r->queues[i]))
            r->queues[n++] = r->queues[i];
    }
    return n;
}

void engine_set_root_project(struct engine *e, struct span project) {
    e->root_project = project;
}

void dead_letter_route(struct engine *e, const struct queue *q, int64_t now,
                       const struct death_info *death, const struct record_message *m,
                       struct envelope *v, struct routes *r) {
    const struct dead_topic *topic = &q->effective.dead_topic;
    struct span vhost, name;
    scope_split(span_of(q->name, q->name_bytes), &vhost, &name);
    if (v->key_count == 0) /* another protocol published it, as if to the queue by name */
        v->keys[v->key_count++] = name;
    enum reason as = reason_of(death->reason);
    struct span topic_vhost = vhost, topic_name = topic->name;
    if (topic->is_own)
        scope_split(topic->name, &topic_vhost, &topic_name);
    envelope_die(v, name, as, now, topic_name, topic->has_key ? &topic->key : NULL);

    struct exchange *x = scope_name(topic_vhost, topic_name, &e->scoped)
                             ? exchange_by_name(&e->st, buf_span(&e->scoped))
                             : NULL;
    r->n = 0;
    const struct message_new letter = {
        .payload = m->payload, .headers = message_headers(e, m), .key = m->key};
    const struct message_keys keys = {.keys = v->keys,
                                      .count = v->key_count,
                                      .headers = letter.headers,
                                      .message = &letter,
                                      .now = now,
                                      .skips_actions = true,
                                      .deaths = v,
                                      .is_dead_letter = true,
                                      .death = death,
                                      .root_project = e->root_project,
                                      .rule_steps_end = r->rule_steps + RULE_STEPS_MAX};
    if (x)
        route(&e->st, x, &keys, r);
    if (r->rule_steps > keys.rule_steps_end) /* it stays, rather than reach only some queues */
        r->n = 0;
    if (as != REASON_REJECTED)
        r->n = leave_cycles_out(e, r, v, m->trail, q, vhost);
}

struct queue *target_of_policy(struct engine *e, const struct queue *q, enum reason reason,
                               struct span trail) {
    if (q->effective.texts.target.n == 0 || !(q->effective.base.target_reasons & 1U << reason))
        return NULL;
    struct queue *to = queue_in_use(&e->st, q->effective.texts.target);
    if (!to || to == q || !policy_admits(&to->effective.texts, span_of(q->name, q->name_bytes)))
        return NULL;
    /* It would come back to where it died of the same, and nobody rejected it since. */
    return trail_has(trail_since_redrive(trail), to->number, reason) ? NULL : to;
}
