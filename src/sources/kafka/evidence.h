/* Finds out from committed offsets whether the consumers of a destination have taken a cohort. */
#pragma once

#include "sources/kafka/group_list.h"

#define KAFKA_COMMIT_INTERVAL_MS 5000 /* the default of consumers */

/* True if the letters failed in this group. Kafka Connect's group is connect-CONNECTOR. */
bool kafka_destination_has_group(const struct source_destination *d, const char *group);
/* True if the letters return to the topic of a known consumer, so that no other group is evidence. */
bool kafka_destination_needs_consumer(const struct source_destination *d);
/* True if the proof follows the destination's retry topics, and this group is the listener of one. */
bool kafka_destination_has_retry_group(const struct source_destination *d,
                                       const struct kafka_group_offsets *offsets);
bool kafka_destination_is_share_group(const struct source_destination *d);

/* sources/connector.h describes this as observe(). The client must read uncommitted records. */
bool kafka_observe(struct kafka_client *client, struct source_cohort *cohort);
