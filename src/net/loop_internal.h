/* What the files of net/ know of the loop beyond loop.h: libuv's loop, the memory that connections
 * share, and the list of connections that are to be looked at before the loop waits. Loop thread.
 */
#pragma once

#include "base/bytes.h"
#include "base/recent_max.h"
#include "net/loop.h"
#include "net/refusals.h"
#include "net/reply_budget.h"
#include "net/time_share.h"

#include <uv.h>

struct conn;

/* One read takes at most this much; shared by all connections, so that an idle one holds no memory
 * for input. */
#define LOOP_READ_BYTES (64 * 1024)

struct loop_signal;

struct loop {
    uv_loop_t uv;
    uv_prepare_t turn;
    uv_idle_t idle; /* active: the next poll does not wait */
    uv_poll_t wake; /* of wake_fd, an eventfd */
    int wake_fd;
    struct loop_signal *signals;
    bool again;
    unsigned asides; /* at work, or waiting for it */

    void (*on_turn)(void *ctx);
    void *on_turn_ctx;
    void (*on_input)(void *ctx);
    void *on_input_ctx;
    void (*on_wake)(void *ctx);
    void *on_wake_ctx;
    void (*close_observer)(void *ctx, const char *peer);
    void *close_observer_ctx;

    /* Connections to be looked at before the loop waits; see conn_schedule. */
    struct conn *ready;
    unsigned ends; /* of connections, in this turn */
    struct time_share time_share;

    int64_t waited_us; /* in loop_nap and loop_wait, in total */
    int64_t busy_us;   /* the busy clock when the last iteration ended */
    struct recent_max longest_iteration_us;

    struct reply_budget replies[REPLY_CLASSES];
    LIST_HEAD(conn_list, conn) probes; /* probe_reserve.c */
    unsigned probe_count;

    /* Each is in use only within one callback from libuv, never across two. */
    uint8_t *read_buf; /* LOOP_READ_BYTES: what came from a socket */
    struct buf plain;  /* what TLS decrypted of it */
    struct buf wire;   /* what TLS wants to send */

    struct refusal_episode refusals[SERVER_LIMITS];
};

/* In conn.c: looks at them. */
void conn_run_ready(struct loop *l);
