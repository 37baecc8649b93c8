/* The source connector for Google Cloud Pub/Sub (docs/sources/cloud.md#google-cloud-pubsub). */
#pragma once

#include "sources/connector.h"

extern const struct connector pubsub_connector;
