/* Read-only reports on a cluster: the connection test and the redrive plan. sources/connector.h describes the
 * functions. */
#pragma once

#include "sources/connector.h"

bool kafka_probe(struct source_context *context, struct source_report *report);
bool kafka_plan(struct source_context *context, const struct source_origin *targets, size_t count,
                struct source_report *report);
