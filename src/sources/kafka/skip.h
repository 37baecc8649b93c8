/* POST /sources/{name}/skip for Kafka (docs/sources/kafka.md#stuck-consumers). See struct connector for the contract. */
#pragma once

#include "sources/connector.h"

bool kafka_skip(struct source_context *context, const struct skip_request *request,
                struct source_batch *batch, struct json_writer *reply);
