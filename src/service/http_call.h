/* The commit barrier of an HTTP connection, for every handler on the HTTP port. Loop thread. */
#pragma once

#include "http/server.h"
#include "net/loop.h"
#include "service/service.h"

struct http_call {
    struct barrier_waiter commit; /* first. Holds back a reply, or the next request */
    struct service *service;
    struct connection *connection;
    struct loop_timer retry;
    struct reply_waiter memory;
};

void http_call_init(struct http_call *c, struct service *s, struct connection *k);
void http_call_release(struct http_call *c);
/* Sets `is_held` if the reply must wait until all changes so far are durable, and sends it then. */
void http_call_hold(struct http_call *c, struct reply *reply);
/* True if a reply of this size may be sent now. Otherwise the handler returns OUTCOME_AGAIN, and the request is repeated when
 * there may be memory for it. */
bool http_call_admit_reply(struct http_call *c, size_t bytes);
/* From a handler that returns OUTCOME_AGAIN because of a prefetch: pauses before the request is repeated. */
void http_call_retry_later(struct http_call *c);
