/* The doctor's checks of Pub/Sub subscriptions, Service Bus queues and dead-letter topics. */
#pragma once

#include "doctor/doctor.h"

/* True for an SQS queue or a Pub/Sub subscription without an attempt limit. */
bool doctor_retries_forever(const struct doctor_queue *q);
/* Replaces the checks of attempts for such a queue. */
void doctor_check_unlimited(const struct doctor_queue *q, doctor_found *found, void *ctx);
/* Its workers fail by abandoning a message, which carries no error and does not wait for the lock to expire. */
bool doctor_is_servicebus(const struct doctor_queue *q);
/* True for a Service Bus queue without a backoff. */
bool doctor_redelivers_at_once(const struct doctor_queue *q);

void doctor_check_subscription(const struct doctor_queue *q, doctor_found *found, void *ctx);
