#include "engine/delivery/dead_letters/unrouted.h"

#include "engine/delivery/dead_letters/death.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/prefetch.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"

#define ROUTING_COST (3 * COST_READ) /* with the copies that it writes */

/* Each wait is as long as all before it: a late worker gets its message within twice the time. */
#define WAIT_MS_LEAST 1000
#define WAIT_MS_MOST ((int64_t)3600 * 1000)

bool wait_for_route(const struct engine *e, const struct slot *s, int64_t now, enum reason reason,
                    struct record_state *r) {
    bool waited = is_unrouted(s, slot_extra(&e->st, s));
    if (waited && r->image.next_at > now)
        return false;
    int64_t ms = waited ? 2 * (now - (int64_t)s->updated_at) : 0;
    ms = ms < WAIT_MS_LEAST ? WAIT_MS_LEAST : ms > WAIT_MS_MOST ? WAIT_MS_MOST : ms;
    if (waited)
        r->event.event = EVENT_NONE; /* its story has it already */
    message_transition(e, r, ON_NO_ROUTE);
    r->image.reason = reason;
    r->image.is_retry = r->image.is_alone = r->image.in_company = false;
    r->image.next_at = r->image.expires_at = now + ms; /* it dies again, and is ready for nobody */
    return true;
}

/* The queue that the walk has come to; NULL: it is through. */
static struct queue *queue_of_walk(struct engine_state *st) {
    struct topology *t = &st->topology;
    while (t->reroute_at < t->unrouted.count) {
        struct queue *q = queue_by_number(st, t->unrouted.items[t->reroute_at]);
        if (q && q->unrouted && !q->dropping)
            return q;
        if (q)
            q->on_unrouted_list = false;
        t->unrouted.items[t->reroute_at] = t->unrouted.items[--t->unrouted.count];
        t->reroute_after = 0;
    }
    return NULL;
}

bool reroute(struct engine *e, int64_t now) {
    struct topology *t = &e->st.topology;
    if (t->reroute_at >= t->unrouted.count && !t->has_new_routes)
        return true;
    for (struct time_budget budget = engine_budget(e);;) {
        struct queue *q = queue_of_walk(&e->st);
        if (!q && !t->has_new_routes)
            return true;
        if (!q) { /* from the beginning */
            t->has_new_routes = false;
            t->reroute_at = 0;
            t->reroute_after = 0;
            continue;
        }
        uint32_t i = set_after(&e->st, q, SET_WAITING, 0, t->reroute_after);
        if (!i) {
            t->reroute_at++;
            t->reroute_after = 0;
            continue;
        }
        if (!budget_take(&budget, COST_VISIT) || is_disk_behind(e) ||
            !log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM))
            return false;
        struct slot *s = slot_at(&e->st, i);
        const bool has_no_route = is_unrouted(s, slot_extra(&e->st, s));
        if (has_no_route && !message_may_read(e, s, PREFETCH_ALL, &budget))
            return false;
        t->reroute_after = slot_arrival(&e->st, s);
        if (has_no_route) {
            expire_message(e, s, now);
            budget_charge(&budget, ROUTING_COST);
        }
    }
}
