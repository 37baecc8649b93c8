/* Extra output that a consumer's connection may buffer while its deliveries wait for the disk. With a fixed
 * limit, a consumer gets only that many bytes per sync and falls behind the publishers of large messages.
 *
 * A window starts at zero and grows only for a client that acknowledges, and only while the disk is the
 * bottleneck. All windows together stay within a quarter of the budget for request bodies. Loop thread. */
#pragma once

#include "net/budget.h"

struct send_window {
    size_t limit; /* for new deliveries */
    size_t bytes; /* charged to the budget: the limit, or more until earlier output is sent */
    bool has_ack; /* set by the front end: a delivery was settled since the window last grew */
};

/* Call when a commit finds deliveries stopped by the limit although all earlier output was sent. */
void send_window_grow(struct budget *b, struct send_window *w);
/* Halves the limit. The connection's unsent output stays charged. Call about once a second. */
void send_window_decay(struct budget *b, struct send_window *w, size_t unsent_bytes);
void send_window_release(struct budget *b, struct send_window *w);

/* The part of the unsent output that counts against the fixed limit for deliveries. */
static inline size_t send_window_overrun(const struct send_window *w, size_t unsent_bytes) {
    return unsent_bytes > w->limit ? unsent_bytes - w->limit : 0;
}

/* The part of the unsent output that counts against the connection's other fixed limits. */
static inline size_t send_window_excess(const struct send_window *w, size_t unsent_bytes) {
    return unsent_bytes > w->bytes ? unsent_bytes - w->bytes : 0;
}
