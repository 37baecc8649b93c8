/* The doctor's checks of Pub/Sub subscriptions, Service Bus queues and dead-letter topics. */
#pragma once

#include "model/doctor/doctor.h"

/* True if the queue has the retry settings of a subscription without a dead-letter policy, which stand for "retry forever". */
bool doctor_retries_like_pubsub(const struct doctor_queue *q);
/* Its workers fail by abandoning a message, which carries no error and does not wait for the lock to expire. */
bool doctor_is_servicebus(const struct doctor_queue *q);
/* True for a Service Bus queue without a backoff. */
bool doctor_redelivers_at_once(const struct doctor_queue *q);

void doctor_check_subscription(const struct doctor_queue *q, doctor_found *found, void *ctx);
