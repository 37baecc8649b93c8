/* The connection test and the notes of a redrive plan. Both open links, and transfer no message. */
#pragma once

#include "sources/connector.h"

bool bus_probe(struct source_context *context, struct source_report *report);
bool bus_plan(struct source_context *context, const struct source_origin *targets, size_t count,
              struct source_report *report);
