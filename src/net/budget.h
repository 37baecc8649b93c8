/* The memory budget for request bodies, shared by all protocols. A connection reserves a body's size
 * before it buffers the body, and stops reading while the reservation waits. Loop thread.
 *
 * The budget is split into classes, so that stalled uploads delay only requests of their own class.
 *
 * Invariants of each class:
 * B1 Reservations are granted in order of arrival, whatever their size, while the class is under its
 *    share. The one that reaches the share becomes the `overdraft`.
 * B2 The overdraft may grow without waiting. Connections that need more before they can release anything
 *    (chunked bodies, AMQP transactions) therefore cannot deadlock: one of them can always finish.
 * B3 A class thus exceeds its share by at most one reservation. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

enum budget_class {
    BUDGET_CONSUMER, /* acknowledgements and failure reports */
    BUDGET_SMALL,    /* other bodies of up to LIMIT_BODY_SMALL */
    BUDGET_LARGE,    /* larger ones, and those of unknown size */
    BUDGET_CLASSES
};

struct reservation {
    struct budget *budget;
    enum budget_class class; /* may change only while `wanted` is 0 */
    /* The wait has ended. Called inside the functions below, so it must not call them. */
    void (*granted)(void *ctx);
    void *ctx;
    size_t bytes, wanted;
    struct reservation *previous, *next; /* in the wait queue */
};

/* Zero-initialized, it has no limit. */
struct budget {
    struct budget_share {
        size_t bytes, bytes_max;
        struct reservation *overdraft, *first, *last;
    } shares[BUDGET_CLASSES];
    size_t bytes, bytes_max;
    unsigned waiting;
    size_t
        window_bytes; /* of all send windows, whose limit follows from bytes_max; net/send_window.h */
};

void budget_set_max(struct budget *b, size_t bytes_max);

/* Shrinking takes effect at once, and 0 releases the reservation. Growing may have to wait. */
void reservation_resize(struct reservation *r, size_t bytes);

static inline bool reservation_is_waiting(const struct reservation *r) {
    return r->wanted > r->bytes;
}

/* True when it holds memory of a class in which reservations wait. */
bool reservation_is_contended(const struct reservation *r);
