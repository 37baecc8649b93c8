/* The Apache Pulsar connector (docs/source-pulsar.md). */
#pragma once

#include "sources/connector.h"

extern const struct connector pulsar_connector;
