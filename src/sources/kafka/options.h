/* The options of a Kafka source (docs/source-kafka.md). Any thread. */
#pragma once

#include "sources/connector.h"
#include "sources/kafka/dialect.h"

extern const struct source_option kafka_options[];

/* Validates a definition, without I/O. */
bool kafka_options_check(struct source_context *context);
bool kafka_option_is(const struct source_config *config, const char *name, const char *value);
/* The result points into the configuration. */
struct kafka_mapping kafka_options_mapping(const struct source_config *config);
int64_t kafka_options_refresh_ms(const struct source_config *config);

enum kafka_topic_use { KAFKA_TOPIC_IGNORED, KAFKA_TOPIC_DEAD, KAFKA_TOPIC_LIVE };
enum kafka_topic_use kafka_topic_use_of(const struct source_config *config, const char *topic);
