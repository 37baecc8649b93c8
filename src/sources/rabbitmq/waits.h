/* Where and how long the letters of a destination wait in RabbitMQ, according to their history and the topology, which may be missing. */
#pragma once

#include "sources/rabbitmq/requests.h"
#include "sources/rabbitmq/topology.h"

/* Otherwise its consumer published it to the dead-letter queue, and will do so again. */
bool rabbit_was_dead_lettered(const struct source_record *r);
/* The routing key with which an example is sent, or the queue's name if there is no such example. */
struct span rabbit_example_key(const struct source_destination *d, size_t i);

/* The longest time that an example's retries spend in wait queues. */
int64_t rabbit_retry_ms(const struct rabbit_topology *t, const struct source_destination *d);
/* The total of the queue's own delays between deliveries. */
int64_t rabbit_delayed_retry_ms(const struct rabbit_topology *t, struct span queue);
/* Neither AMQP nor the letter shows whether the broker delayed the deliveries up to its limit. */
bool rabbit_shows_retries(const struct rabbit_topology *t, const struct source_record *r,
                          struct span queue);
/* The shortest of the queue's and the examples' times to live. -1: none. */
int64_t rabbit_shortest_ttl_ms(int64_t queue_ttl_ms, const struct source_destination *d);

/* For a queue without a consumer: the queue to which it passes expired messages, or an empty span. Without the topology,
 * it is the queue that the routing key of an expired letter may name. */
struct span rabbit_queue_after_wait(const struct rabbit_topology *t,
                                    const struct source_destination *d);
/* Sets that queue if it has consumers and the destination has none; otherwise an empty span. False if the connection has failed. */
bool rabbit_find_work_queue(struct rabbit_client *c, const struct rabbit_topology *t,
                            const struct source_destination *d, struct span *ret);
