/* What cannot be dead-lettered yet, in queues that do so at least once, as the broker's model has it. */
#include "sim/broker_int.h"

bool broker_rests(const struct broker_message *x) {
    return x->state == STATE_DEAD || x->is_unrouted;
}

/* A second, then twice as long each time, an hour at most. */
void broker_wait_for_route(struct broker_run *r, struct broker_message *x, enum reason reason,
                           bool has_waited) {
    int64_t now = r->op->now, ms = has_waited ? 2 * (now - x->updated_at) : 0;
    if (has_waited && x->next_at > now)
        broker_object(r, "message %llu waits for a route, and was touched before its time",
                      (unsigned long long)x->id);
    ms = ms < 1000 ? 1000 : ms > 3600 * 1000 ? 3600 * 1000 : ms;
    x->state = STATE_PENDING;
    x->is_unrouted = true;
    x->has_moved = x->is_released = false;
    x->reason = reason;
    x->is_retry = x->is_alone = x->in_company = false;
    x->next_at = x->expires_at = now + ms;
    /* A server defers such a move until there is space. With engine_disable_losses, it waits for `next_at` instead. */
    x->lacked_space = r->op->full && broker_has_way(r, x);
    broker_touch(r, x);
}

void broker_routes_are_used(struct broker_run *r) {
    for (size_t i = 0; i < r->b->message_count && !r->op->is_rerouting; i++) {
        const struct broker_message *x = &r->b->messages[i];
        if (x->is_unrouted && !x->lacked_space && broker_has_way(r, x))
            broker_object(r, "message %llu has a route, and waits", (unsigned long long)x->id);
    }
}
