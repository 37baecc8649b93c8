/* The options of a Kafka source (docs/sources/kafka.md). Any thread. */
#pragma once

#include "sources/connector.h"
#include "sources/kafka/names.h"

extern const struct source_option kafka_options[];

/* Validates a definition, without I/O. */
bool kafka_options_check(struct source_context *context);
bool kafka_option_is(const struct source_config *config, const char *name, const char *value);
int64_t kafka_options_refresh_ms(const struct source_config *config);
/* The source's own consumer group. */
void kafka_options_group(const struct source_config *config, char out[static SOURCE_TEXT_MAX]);

enum kafka_topic_use { KAFKA_TOPIC_IGNORED, KAFKA_TOPIC_DEAD, KAFKA_TOPIC_LIVE };
enum kafka_topic_use kafka_topic_use_of(const struct source_config *config, const char *topic);
/* Where a new source starts a partition without a committed offset, as an argument of kafka_client_offsets(). */
int64_t kafka_options_start(const struct source_config *config, enum kafka_topic_use use);
/* Whether the committed offsets of the source's group take precedence over that. */
bool kafka_options_resumes_group(const struct source_config *config, enum kafka_topic_use use);
