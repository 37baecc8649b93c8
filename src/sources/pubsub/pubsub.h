/* The source connector for Google Cloud Pub/Sub (docs/sources/google-pubsub.md). */
#pragma once

#include "sources/connector.h"

extern const struct connector pubsub_connector;
