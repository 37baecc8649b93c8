/* The state of the Service Bus front end, shared by its files. Loop thread. */
#pragma once

#include "engine/messages.h"
#include "service/connections.h"
#include "service/service.h"
#include "wire/amqp1/convert.h"

#include <sys/queue.h>

struct sb_connection;
struct sb_link;
struct sb_session;
struct sb_settings;
struct sb_transaction;

struct servicebus {
    struct service *service;
    const struct sb_settings *settings;
    bool is_draining;

    LIST_HEAD(sb_connection_list, sb_connection) connections;
    struct sb_connection_list dirty; /* have output or a state change for sb_connections_flush */
    unsigned connection_count, link_count;
    struct connection_directory directory;

    LIST_HEAD(sb_session_list, sb_session) sessions;
    int64_t sessions_due_at;

    TAILQ_HEAD(sb_transaction_queue, sb_transaction) transactions; /* open ones, oldest first */
    size_t transaction_bytes;
    uint32_t transactions_declared;

    /* Scratch memory. */
    struct amqp1_converter converter;
    struct buf message, additions, reply_body, idempotency_key;
};
