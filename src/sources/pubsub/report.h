/* The connection test and the redrive plan of the Pub/Sub connector; sources/connector.h describes the calls. */
#pragma once

#include "sources/connector.h"

bool pubsub_probe(struct source_context *context, struct source_report *report);
bool pubsub_plan(struct source_context *context, const struct source_origin *targets, size_t count,
                 struct source_report *report);
