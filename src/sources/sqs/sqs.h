/* The connector for Amazon SQS (docs/sources/amazon-sqs.md). */
#pragma once

#include "sources/connector.h"

extern const struct connector sqs_connector;
