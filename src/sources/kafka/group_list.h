/* Lists consumer groups and reads their committed offsets. Kafka hides the groups that the user may not
 * describe, and librdkafka does not list share groups. Functions that return false have called source_fail(). */
#pragma once

#include "sources/kafka/client.h"

/* Appends the names of all groups, each with its NUL, and of those without members to `idle` (may be NULL). Sets
 * *is_partial if a broker did not answer. */
bool kafka_group_list_read(struct kafka_client *client, struct buf *groups, struct buf *idle,
                           bool *is_partial);
bool kafka_group_is_active(struct kafka_client *client, const char *group, bool *ret_is_active);

struct kafka_group_offsets {
    const char *group; /* may be NULL if there is an error */
    rd_kafka_resp_err_t error;
    const rd_kafka_topic_partition_list_t *committed; /* of all topics; NULL if there is an error */
};

/* Calls `visit` once for each group of such a list, in any order. The requests are pipelined. The client must be closed
 * after a failure. It needs a group.id, without which librdkafka 2.0 crashes when a coordinator has moved. */
bool kafka_group_list_visit(struct kafka_client *client, struct span groups,
                            void (*visit)(void *arg, const struct kafka_group_offsets *offsets),
                            void *arg);
bool kafka_group_reads(const struct kafka_group_offsets *offsets, struct span topic);
