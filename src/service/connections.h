/* Lets one front end list the client connections and consumers of another. Loop thread. */
#pragma once

#include "base/bytes.h"

struct service;

struct connection_info {
    const char *protocol; /* "AMQP 0-9-1" */
    const char *peer;     /* "127.0.0.1:5555" */
    struct span vhost;    /* as in scoped names */
    struct span user, name, client;
    int64_t connected_at;
    uint32_t channels, channel_max, frame_max, heartbeat_seconds;
    bool is_tls, is_blocked;
};

struct consumer_info {
    const struct connection_info *connection;
    struct span queue; /* scoped */
    struct span tag;
    uint32_t channel, prefetch;
    int32_t priority;
    int64_t ack_timeout_ms; /* 0: none */
    bool requires_ack, is_exclusive, is_active;
};

/* Either callback may be NULL. */
struct connection_visitor {
    void (*connection)(void *ctx, const struct connection_info *connection);
    void (*consumer)(void *ctx, const struct consumer_info *consumer);
    void *ctx;
};

struct connection_directory {
    void (*visit)(void *self, const struct connection_visitor *visitor);
    void *self;
    struct connection_directory *next;
};

/* Each front end with long-lived connections registers one directory. */
void connections_register(struct service *s, struct connection_directory *d);
void connections_unregister(struct service *s, const struct connection_directory *d);
void connections_visit(const struct service *s, const struct connection_visitor *visitor);
