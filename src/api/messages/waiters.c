#include "api/messages/waiters.h"

#include "api/messages/claims.h"

#include "base/mem.h"
#include "service/consumers/long_poll.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

struct waiter {
    struct long_poll poll; /* first */
    struct later later;
    struct hash_link by_claim_id; /* in api->waiters, if the claim has an id */
    struct connection *connection;
    struct api *api;
    struct principal principal;
    enum claim_shape shape;
    uint8_t worker[LIMIT_WORKER], worker_version[LIMIT_WORKER];
    struct buf results;
};

static void on_deliver(struct consumer *c, const uint64_t *ids, size_t n);
static void on_ended(struct consumer *c, enum err why);
static void waiter_free(struct waiter *w);

/* -- life ------------------------------------------------------------------------------------ */

static struct waiter *waiter_of(struct later *l) {
    return (struct waiter *)(void *)((char *)l - offsetof(struct waiter, later));
}

static void on_closed(struct later *l) {
    waiter_free(waiter_of(l));
}

static void on_drain(struct later *l) {
    consumer_end(&waiter_of(l)->poll.consumer, OK);
}

static struct span copy(uint8_t *to, struct span from) {
    if (from.n > 0)
        memcpy(to, from.p, from.n);
    return span_of(to, from.n);
}

enum err waiter_add(struct call *c, const struct claim_body *claim, enum claim_shape shape,
                    struct span results) {
    struct waiter *w = mem_alloc(sizeof *w);
    static const struct consumer_ops ops = {
        .room = long_poll_room, .deliver = on_deliver, .ended = on_ended};
    struct claim kept = claim->claim;
    kept.worker = copy(w->worker, kept.worker);
    kept.worker_version = copy(w->worker_version, kept.worker_version);
    w->poll.consumer.account = connection_account(c->connection);
    enum err e = long_poll_start(&w->poll, c->service, &ops, c->queue, &kept, claim->wait_ms);
    if (e != OK) {
        free(w);
        return e;
    }
    w->connection = c->connection;
    w->api = c->api;
    w->principal = c->principal;
    w->shape = shape;
    if (kept.id != 0)
        hash_table_add(&w->api->waiters, &w->by_claim_id, kept.id);
    buf_init(&w->results, results.n);
    buf_add_span(&w->results, results);

    /* A client that is gone must be given nothing. */
    w->later = (struct later){
        .closed = on_closed, .drain = on_drain, .ends_with_peer = claim->wait_ms > 0};
    connection_set_later(c->connection, &w->later);
    c->waits = true;
    return OK;
}

static void waiter_free(struct waiter *w) {
    if (w->poll.consumer.claim.id != 0)
        hash_table_remove(&w->api->waiters, &w->by_claim_id);
    connection_set_later(w->connection, NULL);
    long_poll_stop(&w->poll);
    buf_release(&w->results);
    free(w);
}

/* -- their ends ------------------------------------------------------------------------------ */

bool waiter_end_by_claim_id(struct api *api, uint64_t claim_id) {
    struct hash_link *link = hash_table_first(&api->waiters, claim_id);
    if (link == NULL)
        return false;
    struct waiter *w = (void *)((char *)link - offsetof(struct waiter, by_claim_id));
    consumer_end(&w->poll.consumer, OK);
    return true;
}

static void begin_reply(const struct waiter *w, struct reply *r) {
    reply_init(r, &w->api->later_body);
    buf_add_span(r->body, buf_span(&w->results));
}

static void finish(struct waiter *w, struct reply *r) {
    struct connection *k = w->connection;
    waiter_free(w);
    call_answer(k, r);
}

static void on_deliver(struct consumer *c, const uint64_t *ids, size_t n) {
    struct waiter *w = (struct waiter *)c;
    struct reply r;
    begin_reply(w, &r);
    claim_reply(w->api, &w->principal, &r, c->queue, w->shape, ids, n,
                service_now(w->api->service));
    finish(w, &r);
}

static void on_ended(struct consumer *c, enum err why) {
    struct waiter *w = (struct waiter *)c;
    if (why == OK || why == ERR_NO_QUEUE) {
        on_deliver(c, NULL, 0);
        return;
    }
    struct reply r;
    begin_reply(w, &r);
    claim_reply_error(&r, w->shape, why);
    finish(w, &r);
}
