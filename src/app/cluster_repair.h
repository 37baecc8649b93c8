/* Repairs a node's log from the cluster's topic, with a Kafka client of its own. Both functions block, and log what
 * they do. */
#pragma once

#include "log/scrub.h"
#include "replica/kafka.h"

#include <stdatomic.h>

#define CLUSTER_REPAIR_GRACE_MS 30000 /* for which compaction waits at new damage */

/* Returns true if anything was written. Gives up when Kafka is silent, or soon after `*should_stop` is set. Any thread. */
bool cluster_repair(const struct kafka_place *place, const struct log_config *files,
                    const struct log_ranges *damage, const atomic_bool *should_stop);

/* For a node whose log cannot be opened: verifies all of it, and repairs what it can. Returns true if another attempt
 * is worthwhile. */
bool cluster_repair_directory(const struct kafka_place *place, const struct log_config *config);
