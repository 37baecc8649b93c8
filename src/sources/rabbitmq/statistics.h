/* Evidence from the management API's statistics of a queue. AMQP reports only the ready messages, so it cannot show
 * whether a consumer has finished the messages that it received. */
#pragma once

#include "sources/rabbitmq/client.h"

#define RABBIT_STATISTICS_DELAY_MS 10000 /* twice the default interval of their collection */

/* All zeros before the first reading. */
struct rabbit_statistics {
    int64_t current_at;  /* until then, the statistics are not taken to include the cohort */
    int64_t first_ready; /* the ready messages at the first reading */
    int64_t reductions;  /* at the latest reading; it differs in each snapshot */
    unsigned snapshots;  /* the different values seen */
    int64_t deliveries;  /* at the latest reading; the counter falls when the broker restarts */
    int64_t goal;        /* the count of settled messages that can include the cohort; 0: unknown */
    bool is_behind;
    bool is_current;                   /* the latest reading had figures that include the cohort */
    bool has_delayed, has_had_delayed; /* messages, in the latest figures and in any */
};

/* Concludes a reading if the statistics prove that the queue is empty, show that its consumers are behind, or are not
 * current yet. Once they show that the consumers have caught up, a falling depth counts only as activity. Otherwise it leaves
 * the cohort unchanged. `ready` is the count that AMQP reports. */
void rabbit_statistics_conclude(struct rabbit_statistics *s, const struct rabbit_client *c,
                                struct span queue, int64_t ready, struct source_cohort *cohort);
/* Concludes that the cohort must wait for the delayed messages of the queue. */
void rabbit_conclude_delayed(struct span queue, struct source_cohort *cohort);
