/* Finds out, for any number of topics at once, whether they exist and what the user may do with them. Nothing on the
 * broker changes (src/sources/README.md#kafka-permissions). Functions that return false have called
 * source_fail(). */
#pragma once

#include "sources/kafka/client.h"
#include "sources/kafka/record.h"

enum kafka_permission { KAFKA_UNTESTED, KAFKA_GRANTED, KAFKA_DENIED };

struct kafka_topic_facts {
    char name[KAFKA_TOPIC_BYTES_MAX + 1];
    bool tests_read, tests_write; /* set by the caller */

    rd_kafka_resp_err_t error; /* if set, the rest is unknown */
    int32_t online_partition;  /* any one, or -1 */
    int partition_count, offline_count;
    struct kafka_topic_settings settings; /* only with tests_write */
    enum kafka_permission read, write;
};

struct kafka_survey {
    struct kafka_topic_facts *topics; /* sorted by name */
    size_t count;
};

/* Adds a topic unless it is present. The result is NULL for an invalid name, and valid until the next call. */
struct kafka_topic_facts *kafka_survey_add(struct kafka_survey *survey, struct span name);
const struct kafka_topic_facts *kafka_survey_find(const struct kafka_survey *survey,
                                                  struct span name); /* or NULL */
bool kafka_survey_run(struct kafka_survey *survey, struct source_context *context);
void kafka_survey_release(struct kafka_survey *survey);
