/* Azure Service Bus as a source (docs/sources/cloud.md#azure-service-bus). */
#pragma once

#include "sources/connector.h"

extern const struct connector servicebus_connector;
