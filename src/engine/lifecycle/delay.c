#include "engine/lifecycle/delay.h"

#include "engine/dead_letters/redrive_mark.h"

#include <assert.h>

#define HOPS_MAX 32 /* NServiceBus chains 28 delay queues */
#define MANUAL_MESSAGES_MAX 10
#define MOVED_PER_SENT_MAX 100

struct route_search {
    struct engine *engine;
    const struct record_message *message;
    bool had_failed;
    unsigned hops_left;
};

static bool is_consumed_now(const struct queue *q) {
    return q->watchers > 0 || q->count[STATE_PROCESSING] > 0;
}

bool queue_has_regular_workers(const struct queue *q) {
    return is_consumed_now(q) || q->ledger.succeeded + q->failures > MANUAL_MESSAGES_MAX;
}

bool queue_has_senders_and_workers(const struct queue *q) {
    const uint64_t manual_max = is_consumed_now(q) ? 0 : MANUAL_MESSAGES_MAX;
    return queue_is_worked_on(q) && queue_has_regular_workers(q) &&
           q->ledger.accepted > manual_max + q->ledger.moved_in / MOVED_PER_SENT_MAX;
}

/* A parking lot may have a consumer too, but it has no senders, and the message did not fail there. */
static bool is_work_queue(const struct queue *q, const struct record_message *m) {
    const bool has_failed = m->image.reason != REASON_NONE; /* a resent letter came from its DLQ */
    return q->number == m->source.queue || (has_failed && q->number == m->moved_from) ||
           queue_has_senders_and_workers(q) ||
           (queue_is_worked_on(q) && trail_includes(trail_since_redrive(m->trail), q->number));
}

static bool is_dead_target_of_work(const struct engine_state *st, const struct queue *q) {
    struct queue_place place = {.target = span_of(q->name, q->name_bytes)};
    for (const struct queue *source; (source = queue_behind(st, &place)) != NULL;) {
        if (queue_is_worked_on(source))
            return true;
        place = queue_place_of(source, true);
    }
    return false;
}

/* A message that has not failed is a dead letter only in a DLQ. In any other queue that is in use, a discard would remove active work. */
static bool ends_in_work(const struct route_search *search, const struct queue *q) {
    return is_work_queue(q, search->message) ||
           (!search->had_failed && q->ledger.accepted > 0 && queue_is_worked_on(q) &&
            !is_dead_target_of_work(&search->engine->st, q));
}

/* `v`: the envelope with which the message enters `q`. */
static bool expiry_leads_to_work(struct route_search *search, const struct queue *q,
                                 struct envelope v) {
    if (search->hops_left == 0)
        return false;
    search->hops_left--;
    const struct record_message *m = search->message;
    const struct death_info expiry = {.queue = span_of(q->name, q->name_bytes),
                                      .reason = REASON_EXPIRED,
                                      .published_at = m->created_at};
    struct routes routes = {0};
    const struct queue *target = NULL;
    if (dead_topic_takes(&q->effective, REASON_EXPIRED))
        dead_letter_route(search->engine, q, m->image.expires_at, &expiry, m, &v, &routes);
    else
        target = target_of_policy(search->engine, q, REASON_EXPIRED, m->trail);
    bool is_found = false;
    for (size_t i = 0; !is_found && i < (target ? 1 : routes.n); i++) {
        const struct queue *next = target ? target : routes.queues[i];
        is_found = ends_in_work(search, next) ||
                   (next->effective.ttl_max_ms >= 0 && expiry_leads_to_work(search, next, v));
    }
    routes_release(&routes);
    return is_found;
}

bool queue_is_delay(struct engine *e, const struct queue *q, const struct record_message *m) {
    /* A scheduled message has not failed, and may be the first that its work queue receives. */
    const bool had_failed =
        m->image.reason != REASON_NONE || m->source.queue || m->image.first_failed_at;
    if (!had_failed && dead_topic_takes(&q->effective, REASON_EXPIRED))
        return true;
    struct envelope v;
    const enum err err = envelope_unpack(m->envelope, &v);
    assert(err == OK);
    return expiry_leads_to_work(&(struct route_search){e, m, had_failed, HOPS_MAX}, q, v);
}
