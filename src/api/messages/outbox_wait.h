/* Postpones a uid call until the outboxes that may feed its queue have stored the rows that were committed before it. Loop thread. */
#pragma once

#include "net/loop.h"
#include "sources/runner/outbox_catch_up.h"

struct call;
struct connection;

/* A connection's. It lasts through the repetitions of one request. */
struct outbox_wait {
    struct catch_up_waiter waiter; /* first; its ticket is 0 before the request's first attempt */
    struct loop_timer timer;       /* initialized at the first wait */
    struct connection *connection;
    struct buf queue;
    int64_t started_at; /* of the request's first attempt */
};

/* Call it when the request has ended. */
void outbox_wait_reset(struct outbox_wait *w);
void outbox_wait_release(struct outbox_wait *w);

/* False if the request is to come again. Otherwise it has set `lagging_outbox`. */
bool call_await_outboxes(struct call *c) MUST_CHECK;
/* How long ago the request first came to that function. */
int64_t call_outbox_wait_ms(const struct call *c);
/* The ticket that an outbox has not reached within the wait, or 0 if none lags. */
uint64_t call_lagging_ticket(const struct call *c);
