/* A FIFO of bytes that never moves its contents to make room. Producers append to `back`; the consumer reads
 * from `front`, and the two buffers swap when `front` is exhausted. Any thread. */
#pragma once

#include "base/bytes.h"

struct byte_queue {
    struct buf front, back;
    size_t start; /* bytes of `front` that were consumed */
};

static inline void byte_queue_init(struct byte_queue *q, size_t max) {
    buf_init(&q->front, max);
    buf_init(&q->back, max);
    q->start = 0;
}

static inline void byte_queue_release(struct byte_queue *q) {
    buf_release(&q->front);
    buf_release(&q->back);
    q->start = 0;
}

static inline size_t byte_queue_size(const struct byte_queue *q) {
    return q->front.n - q->start + q->back.n;
}

/* The same, plus the consumed bytes that cannot be freed yet. */
static inline size_t byte_queue_footprint(const struct byte_queue *q) {
    return (q->start < q->front.n ? q->front.n : 0) + q->back.n;
}

/* Removes and returns up to `max` of the oldest bytes; at least one, unless the queue is empty. They stay valid
 * until the next call of byte_queue_take or byte_queue_trim. */
static inline struct span byte_queue_take(struct byte_queue *q, size_t max) {
    if (q->start == q->front.n) {
        struct buf exhausted = q->front;
        q->front = q->back;
        q->back = exhausted;
        q->back.n = q->start = 0;
    }
    size_t left = q->front.n - q->start, n = left < max ? left : max;
    q->start += n;
    return span_of(n > 0 ? q->front.p + q->start - n : NULL, n);
}

/* Frees each buffer that is unused and has a capacity over `keep_bytes`. */
static inline void byte_queue_trim(struct byte_queue *q, size_t keep_bytes) {
    if (q->start == q->front.n && q->front.cap > keep_bytes) {
        buf_release(&q->front);
        q->start = 0;
    }
    if (q->back.n == 0 && q->back.cap > keep_bytes)
        buf_release(&q->back);
}
