/* Collects without removing: beside each dead-letter queue, the source has a queue of its own with the same bindings. */
#pragma once

#include "sources/rabbitmq/queues.h"
#include "sources/rabbitmq/topology.h"

/* Both do nothing unless the source copies, and return false after source_fail(). */

/* Names the copies, and checks that every dead-letter queue can have one. Changes nothing on the broker. */
bool rabbit_copies_check(struct rabbit_client *c, struct rabbit_topology *t,
                         struct rabbit_queues *list);
/* Also declares and binds them, and removes missing dead-letter queues from the list. */
bool rabbit_copies_declare(struct rabbit_client *c, struct rabbit_topology *t,
                           struct rabbit_queues *list);
