#include "api/messages/waiters.h"

#include "api/messages/claims.h"

#include "base/mem.h"
#include "service/long_poll.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

struct waiter {
    struct long_poll poll; /* first */
    struct later later;
    struct connection *connection;
    struct api *api;
    enum claim_shape shape;
    struct claim claim; /* its texts are those below */
    uint8_t worker[LIMIT_WORKER], worker_version[LIMIT_WORKER];
    struct buf results;
};

static bool claim_now(struct long_poll *p);
static void expire(struct long_poll *p);
static void waiter_free(struct waiter *w);

/* -- life ------------------------------------------------------------------------------------ */

static struct waiter *waiter_of(struct later *l) {
    return (struct waiter *)(void *)((char *)l - offsetof(struct waiter, later));
}

static void on_closed(struct later *l) {
    waiter_free(waiter_of(l));
}

static void on_drain(struct later *l) {
    expire(&waiter_of(l)->poll);
}

static struct span copy(uint8_t *to, struct span from) {
    if (from.n > 0)
        memcpy(to, from.p, from.n);
    return span_of(to, from.n);
}

enum err waiter_add(struct call *c, const struct claim_body *claim, enum claim_shape shape,
                    struct span results) {
    struct waiter *w = mem_alloc(sizeof *w);
    static const struct long_poll_hooks hooks = {.claim = claim_now, .expire = expire};
    enum err e = long_poll_start(&w->poll, c->service, &hooks, c->queue, claim->claim.holder,
                                 claim->wait_ms);
    if (e != OK) {
        free(w);
        return e;
    }
    w->connection = c->connection;
    w->api = c->api;
    w->shape = shape;
    w->claim = claim->claim;
    w->claim.worker = copy(w->worker, claim->claim.worker);
    w->claim.worker_version = copy(w->worker_version, claim->claim.worker_version);
    buf_init(&w->results, results.n);
    buf_add_span(&w->results, results);

    /* A client that is gone must be given nothing. */
    w->later = (struct later){.closed = on_closed, .drain = on_drain, .ends_with_peer = true};
    connection_set_later(c->connection, &w->later);
    c->waits = true;
    return OK;
}

static void waiter_free(struct waiter *w) {
    connection_set_later(w->connection, NULL);
    long_poll_stop(&w->poll);
    buf_release(&w->results);
    free(w);
}

/* -- their ends ------------------------------------------------------------------------------ */

static void begin_reply(const struct waiter *w, struct reply *r) {
    reply_init(r, &w->api->later_body);
    buf_add_span(r->body, buf_span(&w->results));
}

static void finish(struct waiter *w, struct reply *r) {
    struct connection *k = w->connection;
    waiter_free(w);
    call_answer(k, r);
}

static void expire(struct long_poll *p) {
    struct waiter *w = (struct waiter *)p;
    struct reply r;
    begin_reply(w, &r);
    claim_reply(w->api, &r, w->poll.queue, w->shape, NULL, 0, 0);
    finish(w, &r);
}

static bool claim_now(struct long_poll *p) {
    struct waiter *w = (struct waiter *)p;
    struct api *api = w->api;
    int64_t now = service_now(api->service);
    size_t n = 0;
    enum err e = engine_claim(api->service->engine, now, w->poll.queue, &w->claim, api->ids, &n);
    if (e == OK && n == 0)
        return false;
    struct reply r;
    begin_reply(w, &r);
    if (e == OK)
        claim_reply(api, &r, w->poll.queue, w->shape, api->ids, n, now);
    else
        claim_reply_error(&r, w->shape, e);
    finish(w, &r);
    return true;
}
