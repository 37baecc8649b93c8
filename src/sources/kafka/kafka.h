/* The connector for Apache Kafka (docs/sources/kafka.md). */
#pragma once

#include "sources/connector.h"

extern const struct connector kafka_connector;
