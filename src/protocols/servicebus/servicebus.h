/* The front end for AMQP 1.0 and Azure Service Bus (docs/protocols/servicebus.md). It shares the AMQP listeners. */
#pragma once

#include "service/front.h"

extern const struct front servicebus_front;
