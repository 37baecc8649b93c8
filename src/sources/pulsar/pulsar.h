/* The Apache Pulsar connector (docs/sources/pulsar.md). */
#pragma once

#include "sources/connector.h"

extern const struct connector pulsar_connector;
