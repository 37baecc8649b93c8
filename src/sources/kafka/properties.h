/* The option `properties` of a Kafka source: a secret with further librdkafka properties. Any thread. */
#pragma once

#include "sources/connector.h"

#include <librdkafka/rdkafka.h>

/* Does nothing without the option. False after source_fail(). */
bool kafka_source_apply_properties(struct source_context *context, rd_kafka_conf_t *conf);
