/* A client connection: it joins a socket to the AMQP 1.0 state machine. All output waits until the log is
 * durable up to where it ended when the output was written. Loop thread. */
#pragma once

#include "amqp1/connection.h"
#include "net/conn.h"
#include "net/send_window.h"
#include "protocols/servicebus/access.h"
#include "service/consumers/consumer.h"

struct sb_connection {
    struct amqp1_connection amqp;
    struct servicebus *sb;
    struct conn *conn;
    struct sb_access access;
    int64_t connected_at;
    LIST_HEAD(sb_link_list, sb_link) links;
    LIST_HEAD(sb_transaction_list, sb_transaction) transactions;
    struct send_window window;
    size_t node_reply_bytes;     /* replies of its nodes that wait for link credit */
    struct consumer_group group; /* its plain receivers */
    bool has_lost_several;       /* it broke while they held more than one message */

    /* Private to connection.c. */
    LIST_ENTRY(sb_connection) in_all, in_dirty;
    bool is_dirty, is_paused, is_postponed, is_starved, has_deadline, was_authenticated;
    bool awaits_disconnect; /* the client sent the first close frame, and closes the socket */
    struct barrier_waiter commit, stall;
    size_t durable_bytes; /* the front of the output that waits only for the socket */
    size_t waiting_bytes; /* the front of the output that `commit` waits for */
    size_t seen_bytes;    /* the front of the output that needs no more than `seen_position` */
    uint64_t seen_position;
    struct reservation reservation; /* for incomplete messages */
    int64_t partial_since;
    struct reply_waiter memory; /* of a postponed request */
    struct buf properties;      /* of the server's open frame */
    struct loop_timer tick;
    struct loop_timer retry;       /* runs while a frame or a drain waits for a prefetch */
    struct loop_timer decay;       /* runs while there is a send window */
    char client[LIMIT_WORKER + 1]; /* product and version */
};

extern const struct protocol sb_protocol; /* its listener context is the struct servicebus */

/* Call it after writing to a connection outside the handling of its own input. */
void sb_connection_touch(struct sb_connection *c);
/* True if so much output waits that no message should be delivered. Its links get `flow` when that ends. */
bool sb_connection_is_congested(struct sb_connection *c);
/* True if it ended without the peer's close frame or a shutdown, so its process may have died. */
bool sb_connection_is_broken(const struct sb_connection *c);
/* True if a reply of this size may be built now. Otherwise the caller postpones its frame, until there may be memory. */
bool sb_connection_admit_reply(struct sb_connection *c, size_t bytes);
/* As amqp1_postpone. Reading pauses while the frame's data is being prefetched. */
void sb_connection_postpone(struct sb_connection *c);
/* Its links get `flow` again after a pause for a prefetch. */
void sb_connection_retry_flow(struct sb_connection *c);
/* Closes it after the pending output. Links are freed later, so callers may go on using them. */
void sb_connection_close(struct sb_connection *c, const char *condition, const char *description);
/* For a shutdown. May free it. */
void sb_connection_drain(struct sb_connection *c);
/* Call it when its grants changed. */
void sb_connection_reauthorize(struct sb_connection *c);
/* Reports a failed request to the server's log. */
void sb_connection_log_failure(struct sb_connection *c, const char *what,
                               const struct sb_error *error);
bool sb_connection_has_output(struct sb_connection *c);

/* At the end of a loop iteration: sends the output of the touched connections, or makes it wait. */
void sb_connections_flush(struct servicebus *sb);
