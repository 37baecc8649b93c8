/* The wait of a message that an AMQP consumer gives back: the delayed retry of RabbitMQ and LavinMQ. Pure functions; any thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* How a consumer gave a message back. */
enum requeue {
    REQUEUE_NONE,     /* it did not, or its protocol has no delayed retry */
    REQUEUE_RETURNED, /* without calling it a failure */
    REQUEUE_FAILED,
    REQUEUE_LOST, /* its channel ended */
};

/* All zero: no delay. */
struct requeue_delay {
    unsigned kinds; /* a bit for each enum requeue that waits */
    int64_t min_ms, max_ms;
    int64_t multiplier;     /* of each further wait; 0 = the wait grows by min_ms */
    bool grows_on_failures; /* REQUEUE_RETURNED always waits min_ms */
};

static inline bool requeue_delay_applies(const struct requeue_delay *d, enum requeue kind) {
    return (d->kinds & 1U << kind) != 0;
}

/* The wait after a message's n-th delivery, or 0. */
int64_t requeue_delay_ms(const struct requeue_delay *d, enum requeue kind, uint32_t n);

/* The next three describe a message whose consumer always requeues it in a way that waits, as a failure if possible. */

/* The factor from one wait to the next; 0 = the wait grows by min_ms. */
int64_t requeue_retry_multiplier(const struct requeue_delay *d);
/* The wait after its n-th delivery, or 0. */
int64_t requeue_retry_ms(const struct requeue_delay *d, uint32_t n);
/* The sum of its first `count` waits. It saturates at REQUEUE_TOTAL_MS_MAX. */
int64_t requeue_retries_total_ms(const struct requeue_delay *d, uint64_t count);
#define REQUEUE_TOTAL_MS_MAX (INT64_C(1) << 52)
