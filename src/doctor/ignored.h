/* The doctor's checks for settings of Service Bus and RabbitMQ that are stored but have no effect. Any thread. */
#pragma once

#include "doctor/doctor.h"

/* `arguments` are those of the queue's AMQP declaration, and `definition` is that of its pattern policy. Each is a JSON
 * object, or empty. Requires q->sources. */
void doctor_check_ignored(const struct doctor_queue *q, struct span arguments,
                          struct span definition, doctor_found *found, void *ctx);
