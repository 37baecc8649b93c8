/* The connector for RabbitMQ (docs/source-rabbitmq.md). */
#pragma once

#include "sources/connector.h"

extern const struct connector rabbitmq_connector;
