/* AMQP's acknowledgements, on top of service/consumers/.
 *
 * D1 Until it is settled, a delivery counts in its session, its credits and its queue's references,
 *    even while a transaction holds it outside the ring.
 * D2 A method settles at most LIMIT_AMQP_SETTLE deliveries per loop iteration. Its session is not read
 *    until the rest is settled, so nothing overtakes it. The same applies to closing a channel.
 * D3 Acknowledgements are batched until the end of the iteration. Returns and rejections are flushed at
 *    once, because clients can observe their order. */
#include "protocols/amqp/front.h"

#define REJECT_SETTLES 5 /* a rejection may copy the message, which costs this many settlements */

static void on_returned(void *session) {
    struct session *s = session;
    if (--s->leaving == 0)
        session_settled(s);
}

void delivery_add(struct channel *c, const struct delivery *d) {
    unsettled_add(&c->unacked, d)->given_s = c->session->amqp->awake_s;
    d->source->refs++;
}

bool deliveries_take(struct channel *c, uint64_t tag, bool multiple, delivery_taken *f, void *ctx) {
    if (!multiple)
        return unsettled_take(&c->unacked, tag, f, ctx);
    if (tag != 0 && !unsettled_has(&c->unacked, tag))
        return false;
    (void)unsettled_take_through(&c->unacked, tag ? tag : UINT64_MAX, UINT32_MAX, f, ctx);
    return true;
}

/* -- what becomes of them -------------------------------------------------------------------- */

static void return_credit(void *channel, const struct delivery *d) {
    if (d->consumer != NULL)
        amqp_consumer_settled(d->consumer);
    else
        consumer_group_settled(&((struct channel *)channel)->session->group);
}

void delivery_settle(struct channel *c, const struct delivery *d, struct settlement outcome) {
    settler_add(c->session->amqp->service->settler, d->source, d->id, d->lease, outcome);
    d->source->refs--; /* the settler holds another */
    return_credit(c, d);
}

struct to_settle {
    struct channel *channel;
    struct settlement *outcome;
};

static void settle_taken(void *ctx, const struct delivery *d) {
    const struct to_settle *to = ctx;
    delivery_settle(to->channel, d, settlement_take(to->outcome));
}

static void after_settling(struct channel *c, enum settle_action action) {
    if (action != SETTLE_SUCCEED)
        settler_flush(c->session->amqp->service->settler);
    if (c->is_full)
        channel_wake_consumers(c);
}

/* A prompt acknowledgement needs no check, because its claim has just read the message. */
static inline bool is_cached(const struct channel *c, uint64_t first_tag, uint64_t last_tag,
                             enum settle_action action) {
    const struct amqp *a = c->session->amqp;
    return (action == SETTLE_SUCCEED && !deliveries_are_late(c, a->awake_s)) ||
           settler_prefetch(a->service->settler, &c->unacked, first_tag, last_tag, action);
}

bool deliveries_prefetch_return(const struct channel *c) {
    return is_cached(c, 0, UINT64_MAX, SETTLE_RETURN);
}

/* Of those up to `settle_to` as many as one turn takes, the oldest first; true when there are more. */
static bool settle_some(struct channel *c) {
    if (!is_cached(c, 0, c->settle_to, c->settlement.action))
        return true;
    uint32_t most = LIMIT_AMQP_SETTLE;
    if (c->settlement.action == SETTLE_REJECT)
        most /= REJECT_SETTLES;
    struct to_settle to = {.channel = c, .outcome = &c->settlement};
    bool has_more = unsettled_take_through(&c->unacked, c->settle_to, most, settle_taken, &to);
    after_settling(c, c->settlement.action);
    return has_more;
}

static void link_unsettled(struct channel *c) {
    struct amqp *a = c->session->amqp;
    c->session->is_settling = true;
    c->next_unsettled = a->unsettled;
    c->link_unsettled = &a->unsettled;
    if (c->next_unsettled != NULL)
        c->next_unsettled->link_unsettled = &c->next_unsettled;
    a->unsettled = c;
}

static void unlink_unsettled(struct channel *c) {
    if (c->link_unsettled == NULL)
        return;
    c->session->is_settling = false;
    *c->link_unsettled = c->next_unsettled;
    if (c->next_unsettled != NULL)
        c->next_unsettled->link_unsettled = c->link_unsettled;
    c->link_unsettled = NULL;
}

bool deliveries_settle(struct channel *c, uint64_t tag, bool multiple, struct settlement outcome) {
    struct to_settle to = {.channel = c, .outcome = &outcome};
    c->session->window.has_ack = true;
    if (!multiple) {
        if (!is_cached(c, tag, tag, outcome.action)) {
            session_postpone(c->session);
            return true;
        }
        if (!unsettled_take(&c->unacked, tag, settle_taken, &to))
            return false;
        after_settling(c, outcome.action);
        return true;
    }
    if (tag != 0 && !unsettled_has(&c->unacked, tag))
        return false;
    c->settle_to = tag != 0 ? tag : c->delivery_tag;
    c->settlement = outcome;
    if (outcome.action == SETTLE_RETURN && unsettled_has_several(&c->unacked, c->settle_to))
        c->settlement.tried = MAY_BE_POISON;
    if (settle_some(c))
        link_unsettled(c);
    return true;
}

static void tell_recovered(struct channel *c) {
    amqp_basic_recover_ok_t ok = {0};
    c->is_recovering = false;
    channel_send(c, true, AMQP_BASIC_RECOVER_OK_METHOD, &ok);
}

bool deliveries_settle_rest(struct amqp *a) {
    for (struct channel *c = a->unsettled, *next; c != NULL; c = next) {
        next = c->next_unsettled;
        if (settle_some(c))
            continue;
        unlink_unsettled(c);
        if (c->is_recovering)
            tell_recovered(c);
        session_settled(c->session);
    }
    return a->unsettled != NULL;
}

void deliveries_recover(struct channel *c, bool tell) {
    (void)deliveries_settle(
        c, 0, true, (struct settlement){.action = SETTLE_RETURN, .requeue = REQUEUE_RETURNED});
    c->is_recovering = tell;
    if (tell && c->link_unsettled == NULL)
        tell_recovered(c);
}

bool deliveries_are_late(const struct channel *c, uint32_t time_s) {
    const struct delivery *oldest = unsettled_oldest(&c->unacked);
    return oldest != NULL && oldest->given_s < time_s;
}

/* Of the deliveries of a channel that has ended. One of them may have caused a crash, a channel error or a timeout. After an orderly
 * close or a server shutdown, they were only prefetched. */
static enum tried tried_at_end(const struct channel *c) {
    const struct session *s = c->session;
    if (s->amqp->is_draining)
        return WAS_BUFFERED;
    if (!s->is_wound_up && !unsettled_has_several(&c->unacked, UINT64_MAX))
        return WAS_TRIED;
    if (!s->is_wound_up)
        return c->has_failed ? MAY_BE_POISON : OLDEST_AT_CLOSE;
    if (s->was_dropped && s->has_crash_limit)
        return s->had_several ? CRASHED_WITH_OTHERS : CRASHED_ALONE;
    return !s->had_several ? WAS_TRIED : s->was_closed ? OLDEST_AT_CLOSE : MAY_BE_POISON;
}

/* What is left of a method that settles is given back, too, when its channel ends meanwhile. */
void deliveries_free(struct channel *c) {
    unlink_unsettled(c);
    c->settle_to = c->delivery_tag;
    c->settlement =
        (struct settlement){.action = SETTLE_RETURN,
                            .tried = tried_at_end(c),
                            .requeue = c->session->amqp->is_draining ? REQUEUE_NONE : REQUEUE_LOST};
    if (settle_some(c)) {
        struct session *s = c->session;
        unsettled_each(&c->unacked, return_credit, c);
        s->leaving += !s->is_wound_up;
        settler_abandon(s->amqp->service->settler, &c->unacked, c->settlement, on_returned,
                        s->is_wound_up ? NULL : s);
    }
    unsettled_release(&c->unacked);
}

void deliveries_forget(struct session *s) {
    if (s->leaving > 0)
        settler_forget(s->amqp->service->settler, s);
    s->leaving = 0;
}
