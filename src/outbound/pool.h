/* The HTTP/1.1 connections of a webhook client, which carry one call at a time. Internal to the client's thread. */
#pragma once

#include "outbound/proxy.h"
#include "outbound/resolver.h"
#include "outbound/socket.h"
#include "outbound/webhook_client.h"

TAILQ_HEAD(call_list, webhook_call);

struct connection_pool {
    /* Set by the owner. */
    const struct address_rules *rules;
    const struct proxy *proxy;
    struct trust_store trust;
    int epoll_fd; /* the pointer of each event is a connection */
    int64_t now;  /* on the clock of the calls' deadlines */
    /* Emptied by the owner. Calls return to `waiting` if a reused connection turns out to be closed. */
    struct call_list waiting, ended;

    LIST_HEAD(pooled_connection_list, pooled_connection) connections;
    struct hash_table idle; /* by origin */
};

/* Starts the call on an idle connection to one of the addresses, which are the proxy's if the call uses it. Returns false
 * if there is none. */
bool connection_pool_reuse(struct connection_pool *p, struct webhook_call *call,
                           const struct address_list *addresses);
/* These start the call on a new connection. An empty list means that the lookup failed. */
void connection_pool_open(struct connection_pool *p, struct webhook_call *call,
                          const struct address_list *addresses);
void connection_pool_open_proxied(struct connection_pool *p, struct webhook_call *call,
                                  const struct address_list *proxies,
                                  const struct address_list *targets);
/* True if a name that this machine cannot resolve may be passed to the proxy unchecked. */
bool connection_pool_may_delegate(const struct connection_pool *p, const struct webhook_call *call);
void connection_pool_handle(struct pooled_connection *c, uint32_t epoll_events);
/* Enforces the timeouts. Must not run between epoll_wait and the handling of its events. */
void connection_pool_expire(struct connection_pool *p);
/* Cancels the calls in progress, which move to `ended`. */
void connection_pool_release(struct connection_pool *p);
