#include "engine/inspect/routing/role.h"

#include "engine/inspect/mask_scope.h"
#include "engine/inspect/routing/dead_letter_route.h"
#include "engine/inspect/routing/redrive_mark.h"
#include "engine/inspect/routing/route.h"
#include "engine/store/envelopes.h"
#include "model/uid.h"

#include <assert.h>
#include <sys/param.h>

#define HOPS_MAX 32 /* NServiceBus chains 28 delay queues */
#define DELAYED_PER_SETTLED 100

/* -- roles ------------------------------------------------------------------------------------- */

/* An operator who removes a stuck message from a delay queue is not its consumer. Nor does a failure without a delivery show one. */
static bool is_consumed(const struct queue *q) {
    if (q->effective.role == QUEUE_ROLE_WORK || q->effective.role == QUEUE_ROLE_DELAY)
        return q->effective.role == QUEUE_ROLE_WORK;
    const uint64_t settled =
        q->ledger.succeeded + MIN(q->failures, q->deliveries) + q->count[STATE_PROCESSING];
    uint64_t deaths = 0;
    for (size_t i = 0; i < REASON_COUNT; i++)
        deaths += q->deaths_by[i];
    const uint64_t delayed = q->ledger.moved_out > deaths ? q->ledger.moved_out - deaths : 0;
    return q->watchers > 0 || settled > delayed / DELAYED_PER_SETTLED;
}

static bool subscribes_to_dead_letters(const struct engine_state *st, const struct queue *q) {
    for (const struct binding *b = NULL; (b = queue_next_binding(st, q, b)) != NULL;)
        if (topic_takes_dead_letters(st, exchange_at(st, b->source)->image.name))
            return true;
    return false;
}

/* A source without consumers may be a delay queue, so its target counts only if no client sends to it. */
static bool is_dead_target(const struct engine_state *st, const struct queue *q) {
    struct queue_place place = {.target = queue_name(q)};
    for (const struct queue *source; (source = queue_behind(st, &place)) != NULL;) {
        if (q->ledger.accepted == 0 || is_consumed(source))
            return true;
        place = queue_place_of(source, true);
    }
    return subscribes_to_dead_letters(st, q);
}

/* `first` is its first ready message, or NULL. */
static bool passes_on_expired(const struct engine_state *st, const struct queue *q,
                              const struct slot *first) {
    const bool has_expiry = q->effective.ttl_max_ms >= 0 || q->ledger.moved_out > 0 ||
                            (first && slot_extra(st, first)->expires_at > 0);
    return has_expiry && q->moved_letters == 0 && dead_topic_takes(&q->effective, REASON_EXPIRED);
}

/* Release 0.1 moved letters without a group. */
static bool arrived_dead(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    return l && l->died_at && (l->dead_seq || (!l->group && l->job_part == JOB_PART_NONE));
}

struct role_verdict queue_role_of(const struct engine_state *st, const struct queue *q) {
    const struct effective_policy *p = &q->effective;
    const bool has_workers = is_consumed(q);
#define VERDICT(role, reason) ((struct role_verdict){role, has_workers, reason})
    if (p->role != QUEUE_ROLE_UNKNOWN)
        return VERDICT(p->role, "declared by its policy");
    if (p->archive.is_set)
        return VERDICT(QUEUE_ROLE_DELAY, "an archive");
    if (p->forward_to.n > 0)
        return VERDICT(QUEUE_ROLE_DELAY, "forwards its messages");
    if (p->is_error_queue)
        return VERDICT(QUEUE_ROLE_DEAD_LETTERS, "an error queue");
    if (has_workers)
        return is_dead_target(st, q) ? VERDICT(QUEUE_ROLE_DEAD_LETTERS, "a dead-letter target")
                                     : VERDICT(QUEUE_ROLE_WORK, "has had consumers");
    const uint32_t i = set_first(st, q, SET_READY);
    const struct slot *first = i ? slot_at(st, i) : NULL;
    if (passes_on_expired(st, q, first))
        return VERDICT(QUEUE_ROLE_DELAY, "passes on expired messages");
    if (first && arrived_dead(st, first))
        return VERDICT(QUEUE_ROLE_DEAD_LETTERS, "holds dead letters");
    if (!first && q->ledger.accepted == 0 && is_dead_target(st, q))
        return VERDICT(QUEUE_ROLE_DEAD_LETTERS, "a dead-letter target");
    if (q->ledger.accepted == 0 && q->ledger.moved_in > 0)
        return VERDICT(QUEUE_ROLE_UNKNOWN, "no senders or consumers");
    if (p->holds_replies)
        return VERDICT(QUEUE_ROLE_UNKNOWN, "temporary, and never consumed");
    return VERDICT(QUEUE_ROLE_WORK, "the default");
#undef VERDICT
}

/* -- routes ------------------------------------------------------------------------------------ */

struct route_search {
    struct engine *engine;
    const struct record_message *message;
    bool (*is_goal)(const struct route_search *search, const struct queue *q);
    const struct queue *home; /* for is_home */
    struct record_uid *uid;   /* for has_delivered_uid, which sets its home */
    unsigned hops_left;
};

static bool is_home(const struct route_search *search, const struct queue *q) {
    return q == search->home;
}

static bool has_delivered_uid(const struct route_search *search, const struct queue *q) {
    const struct engine_state *st = &search->engine->st;
    const uint64_t id = uid_newest(st, uid_address(q->number, search->uid->hash));
    const struct slot *s = id != 0 ? slot_at(st, slot_find(st, id)) : NULL;
    if (s == NULL || s->queue != q->place || arrived_dead(st, s) ||
        (s->state != STATE_PROCESSING && s->state != STATE_SUCCEEDED))
        return false;
    search->uid->home = q->number;
    return true;
}

static bool is_relay(const struct route_search *search, const struct queue *q) {
    const struct role_verdict v = queue_role_of(&search->engine->st, q);
    return v.role == QUEUE_ROLE_WORK && v.has_workers && q->ledger.accepted == 0;
}

/* Consumers alone do not make a queue the end of a retry: they may archive a parking lot. */
static bool ends_delay(const struct route_search *search, const struct queue *q) {
    const struct record_message *m = search->message;
    const bool is_dying = m->image.reason != REASON_NONE; /* a resent letter came from its DLQ */
    if (q->number == m->source.queue || (is_dying && q->number == m->moved_from) ||
        q->effective.role == QUEUE_ROLE_WORK)
        return true;
    const struct role_verdict v = queue_role_of(&search->engine->st, q);
    const bool is_new_work = !is_dying && !m->source.queue && v.role == QUEUE_ROLE_WORK;
    return v.has_workers &&
           (is_new_work || trail_includes(trail_since_redrive(m->trail), q->number));
}

/* Both return the only next queue, or NULL after adding any next queues to `routes`. `v` is the message's envelope. */

static const struct queue *route_expiry(const struct route_search *search, const struct queue *q,
                                        struct envelope *v, struct routes *routes) {
    const struct record_message *m = search->message;
    if (!dead_topic_takes(&q->effective, REASON_EXPIRED))
        return target_of_policy(search->engine, q, REASON_EXPIRED, m->trail);
    const struct death_info expiry = {
        .queue = queue_name(q), .reason = REASON_EXPIRED, .published_at = m->created_at};
    dead_letter_route(search->engine, q, m->image.expires_at, &expiry, m, v, routes);
    return NULL;
}

static const struct queue *route_forward(const struct route_search *search, const struct queue *q,
                                         struct envelope *v, struct routes *routes) {
    struct engine *e = search->engine;
    const struct queue *next = queue_in_use(&e->st, q->effective.forward_to);
    struct exchange *topic = next ? NULL : exchange_by_name(&e->st, q->effective.forward_to);
    if (!topic)
        return next;
    const struct record_message *m = search->message;
    const struct message_new content = {
        .payload = m->payload, .headers = message_headers(e, m), .key = m->key};
    if (v->key_count == 0)
        v->keys[v->key_count++] = (struct span){0};
    const struct message_keys keys = {.keys = v->keys,
                                      .count = v->key_count,
                                      .headers = content.headers,
                                      .deaths = v,
                                      .message = &content,
                                      .now = m->image.updated_at,
                                      .skips_actions = true,
                                      .rule_steps_end = RULE_STEPS_MAX};
    route(&e->st, topic, &keys, routes);
    return NULL;
}

/* True if the message reaches the goal after it leaves `q`, which it entered with the envelope `v`. */
static bool leads_to_goal(struct route_search *search, const struct queue *q, struct envelope v) {
    if (search->hops_left == 0 || q->effective.role == QUEUE_ROLE_DEAD_LETTERS)
        return false;
    search->hops_left--;
    struct routes routes = {0};
    const struct queue *only = q->effective.forward_to.n > 0 ? route_forward(search, q, &v, &routes)
                                                             : route_expiry(search, q, &v, &routes);
    bool is_found = false;
    for (size_t i = 0; !is_found && i < (only ? 1 : routes.n); i++) {
        const struct queue *next = only ? only : routes.queues[i];
        const bool moves_on = next->effective.ttl_max_ms >= 0 || next->effective.forward_to.n > 0;
        is_found = search->is_goal(search, next) || (moves_on && leads_to_goal(search, next, v));
    }
    routes_release(&routes);
    return is_found;
}

static bool search_from(struct route_search search, const struct queue *q) {
    struct envelope v;
    const enum err err = envelope_unpack(search.message->envelope, &v);
    assert(err == OK);
    search.hops_left = HOPS_MAX;
    return leads_to_goal(&search, q, v);
}

bool route_returns(struct engine *e, const struct queue *q, const struct record_message *m,
                   const struct queue *home) {
    /* A declared delay may have a consumer that waits, and then publishes the message again. */
    if (q == home || q->effective.role == QUEUE_ROLE_DELAY ||
        home->effective.role == QUEUE_ROLE_DELAY)
        return true;
    const struct route_search search = {
        .engine = e, .message = m, .is_goal = is_home, .home = home};
    return (m->image.expires_at != 0 || q->effective.forward_to.n > 0) && search_from(search, q);
}

uint64_t route_uid_home(struct engine *e, const struct queue *q, const struct record_message *m) {
    struct record_uid uid = {0};
    const struct route_search search = {
        .engine = e, .message = m, .is_goal = has_delivered_uid, .uid = &uid};
    const bool moves_on = m->image.expires_at != 0 || q->effective.forward_to.n > 0;
    return moves_on && uid_hash_from_headers(m->headers, &uid.hash) && search_from(search, q)
               ? uid.home
               : 0;
}

bool route_expires_to_relay(struct engine *e, const struct queue *q,
                            const struct record_message *m) {
    const struct route_search search = {.engine = e, .message = m, .is_goal = is_relay};
    return m->image.expires_at != 0 && search_from(search, q);
}

bool queue_is_delay(struct engine *e, const struct queue *q, const struct record_message *m) {
    if (q->effective.role != QUEUE_ROLE_UNKNOWN)
        return q->effective.role == QUEUE_ROLE_DELAY;
    /* A scheduled message has not failed, and may be the first that its work queue receives. */
    const bool has_failed =
        m->image.reason != REASON_NONE || m->source.queue || m->image.first_failed_at;
    if (!has_failed && dead_topic_takes(&q->effective, REASON_EXPIRED))
        return true;
    const struct route_search search = {.engine = e, .message = m, .is_goal = ends_delay};
    return search_from(search, q);
}

/* The trail decides, because delay queues are often deleted after use. */
bool message_began_in_delay(struct engine *e, const struct record_message *m) {
    const struct queue *origin = m->origin.n > 0 ? queue_by_name(&e->st, m->origin) : NULL;
    if (m->origin.n == 0 || (origin && is_consumed(origin)))
        return false;
    uint64_t number;
    for (size_t i = 0; (number = trail_queue(m->trail, i)) != 0; i++) {
        if (number & MASK_ONLY || m->trail.p[(i + 1) * TRAIL_ENTRY_BYTES - 1] != REASON_EXPIRED)
            continue;
        const struct queue *q = queue_by_number(&e->st, number);
        if (!q || q->dropping)
            return true;
        if (q == origin) /* a deleted queue may have been restored without its route */
            return q->deleted_at || q->effective.texts.target.n == 0 ||
                   dead_topic_takes(&q->effective, REASON_EXPIRED) || queue_is_delay(e, q, m);
    }
    return false;
}
