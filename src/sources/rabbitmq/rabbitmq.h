/* The connector for RabbitMQ (docs/sources/rabbitmq.md). */
#pragma once

#include "sources/connector.h"

extern const struct connector rabbitmq_connector;
