/* The facts and advice of D04: whether a queue's messages survive an outage of a dependency. Internal to doctor/. */
#pragma once

#include "doctor/doctor.h"

#define OUTAGE_MS (INT64_C(15) * 60 * 1000)

/* The queue's policy, with an AMQP delivery limit as its max_deliveries if that is lower. */
struct policy outage_policy(const struct doctor_queue *q);
/* True if its consumers' failures reach neither the retries nor the circuit breaker. */
bool outage_is_unnoticed(const struct doctor_queue *q);
/* True if only the age of its Dramatiq hook keeps `protect` from retrying the rejected messages. */
bool outage_needs_newer_hook(const struct doctor_queue *q);
/* Appends settings with which it survives OUTAGE_MS. */
void outage_advise(const struct doctor_queue *q, struct buf *out);
/* By its policy or, on a server, by the setting `protect`. */
bool doctor_is_protected(const struct doctor_queue *q);

struct outage_retries {
    uint64_t attempts; /* or UNLIMITED */
    int64_t total_ms;
};
/* The retries of a message that its consumer always requeues. False if the queue has no delayed retry. */
bool outage_delayed_retry(const struct doctor_queue *q, struct outage_retries *ret);
