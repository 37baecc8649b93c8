/* Azure Service Bus as a source (docs/sources/azure-servicebus.md). */
#pragma once

#include "sources/connector.h"

extern const struct connector servicebus_connector;
