/* The state of the Service Bus front end, shared by its files. Loop thread. */
#pragma once

#include "engine/messages.h"
#include "service/connections.h"
#include "service/service.h"
#include "wire/amqp1/convert.h"

#include <sys/queue.h>

#define SB_COMPLETIONS_MAX 256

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
    struct hash_table consumers; /* the receivers of queues, by the queue's name */

    /* Receivers that no queue wakes: those of dead letters, and those that found the disk full. */
    TAILQ_HEAD(sb_link_queue, sb_link) polled;
    uint64_t letter_arrivals;
    int64_t retry_at;

    /* Completions of one link that need no answer. They reach the engine together. */
    struct sb_link *completing;
    size_t completion_count;
    struct settle completions[SB_COMPLETIONS_MAX];

    LIST_HEAD(sb_session_list, sb_session) sessions;
    TAILQ_HEAD(sb_session_queue, sb_session) woken_sessions;
    int64_t sessions_due_at;

    TAILQ_HEAD(sb_transaction_queue, sb_transaction) transactions; /* open ones, oldest first */
    size_t transaction_bytes;
    uint32_t transactions_declared;

    /* Scratch memory. */
    struct amqp1_converter converter;
    struct buf message, additions, reply_body;
};
