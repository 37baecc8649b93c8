/* The connector for Amazon SQS (docs/sources/cloud.md#amazon-sqs). */
#pragma once

#include "sources/connector.h"

extern const struct connector sqs_connector;
