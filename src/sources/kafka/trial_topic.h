/* The temporary topic through which `nixie guard` offers records to a consumer. Functions that return false have called
 * source_fail(). One thread. */
#pragma once

#include "sources/kafka/group.h"

struct trial_topic {
    struct kafka_client producer, group;
    char name[32], group_name[48];
    unsigned group_count;
    int64_t end; /* the offset of the next record */
    rd_kafka_resp_err_t delivery_error;
};

/* Connects, without creating the topic. Call trial_topic_close in either case. */
bool trial_topic_open(struct trial_topic *t, struct source_context *context, int64_t id);
void trial_topic_close(struct trial_topic *t);
/* Creates it with one partition and the size limit of the topic `original`. */
bool trial_topic_create(struct trial_topic *t, const char *original);
/* Succeeds if it does not exist. Kafka then removes its groups too. */
bool trial_topic_delete(struct trial_topic *t);

/* Creates a group that starts after the records appended so far. Unlike the group of a crashed consumer, it is usable
 * without waiting for a session to expire. */
bool trial_topic_next_group(struct trial_topic *t);
/* Copies the selected records with their keys, headers and timestamps. */
bool trial_topic_append(struct trial_topic *t, const struct kafka_records *records,
                        const size_t *indexes, size_t count);
/* Counts how many of the last `count` records the current group has committed. */
bool trial_topic_committed(struct trial_topic *t, size_t count, size_t *ret_committed);
