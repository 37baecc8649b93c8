/* Evidence from the management API's statistics of a queue. AMQP reports only the ready messages, so it cannot show
 * whether a consumer has finished the messages that it received. */
#pragma once

#include "sources/rabbitmq/client.h"

#define RABBIT_STATISTICS_DELAY_MS 10000 /* twice the default interval of their collection */

#define RABBIT_AUTO_ACK                                                                            \
    "does not acknowledge its messages, so nothing shows that it has processed them; turn off its auto-ack"

/* One snapshot. */
struct rabbit_figures {
    int64_t ready, unacknowledged;
    int64_t
        delayed; /* all others: they await a retry, or the confirmation of their dead-letter queue */
    int64_t message_bytes; /* their average */
    int64_t deliveries, redeliveries, acknowledgements, auto_acknowledgements,
        reductions;              /* counters */
    int64_t consumers, prefetch; /* the sum of their limits; -1 if one has none */
    bool has_priorities;
    bool has_auto_ack; /* a consumer */
    bool is_polled;    /* a client has used basic.get */
};
/* False if the source has no management API, or that has no statistics of the queue. */
bool rabbit_figures_read(const struct rabbit_client *c, struct span queue,
                         struct rabbit_figures *ret);

/* All zeros before the first reading. */
struct rabbit_statistics {
    int64_t current_at;  /* until then, the statistics are not taken to include the cohort */
    int64_t first_ready; /* the ready messages at the first reading with figures */
    int64_t ready_max;  /* the maximum of those that the first snapshot cannot count as delivered */
    int64_t reductions; /* at the latest reading; it differs in each snapshot */
    unsigned snapshots; /* the different values seen */
    int64_t deliveries; /* at the latest reading; the counter falls when the broker restarts */
    int64_t goal;       /* the count of settled messages that can include the cohort; 0: unknown */
    bool is_behind;
    int64_t caught_up_at; /* the first reading at which the goal was reached; 0: none */
    bool has_first;
    bool has_priorities, has_emptied; /* in any snapshot; at any reading, of ready messages */
    int64_t undelivered_at;      /* since then, an empty queue has had too few deliveries; or 0 */
    struct rabbit_figures first; /* the first snapshot, which is usually older than the cohort */
    int64_t redeliveries, redelivered_at; /* the latest count, and the reading at which it rose */
    bool
        is_released; /* since catching up, the consumers have once held no more than before the cohort */
    bool is_quiet;   /* since then, one whole interval of the statistics has had no redelivery */
    bool is_current; /* the latest reading had figures that include the cohort */
    bool has_delayed, has_had_delayed; /* messages, in the latest figures and in any */
};

/* Concludes a reading if the statistics prove that the queue is empty, show that its consumers are behind, or are not
 * current yet. Once they show that the consumers have caught up, a falling depth counts only as activity, and the cohort may be
 * settled. Otherwise it leaves the evidence unchanged. `ready` is the count that AMQP reports. */
void rabbit_statistics_conclude(struct rabbit_statistics *s, const struct rabbit_client *c,
                                struct span queue, int64_t ready, struct source_cohort *cohort);
/* For a reading without consumers, which needs no statistics now, but shows what must be delivered later. */
void rabbit_statistics_note_idle(struct rabbit_statistics *s, const struct rabbit_client *c,
                                 struct span queue, int64_t ready);
/* Concludes that the cohort must wait for the delayed messages of the queue. */
void rabbit_conclude_delayed(struct span queue, struct source_cohort *cohort);
