/* A thread that inspects the cluster's topic every few seconds and reports unsafe settings and
 * missing replicas. It has its own client, so its requests never delay a write. */
#pragma once

#include "replica/kafka.h"

struct kafka_monitor;

/* `health` must outlive the monitor. Returns NULL and sets `error` on failure. */
struct kafka_monitor *kafka_monitor_new(const struct kafka_place *place,
                                        struct kafka_health *health,
                                        char error[static KAFKA_TROUBLE]);
void kafka_monitor_free(struct kafka_monitor *m); /* waits for a running inspection */

/* True once several inspections in a row found that the topic does not exist. Any thread. */
bool kafka_monitor_is_topic_missing(const struct kafka_monitor *m);
