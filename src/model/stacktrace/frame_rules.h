/* The policy field `application_frames`, which corrects the origin of frames (docs/guides/causes.md#stack-traces). Pure
 * functions; any thread. */
#pragma once

#include "model/fields.h"
#include "model/stacktrace/trace.h"

#define FRAME_RULES_MAX 16
#define FRAME_RULE_BYTES_MAX 100

void frame_rules_check(const struct json *rules, struct field_errors *errors);

/* `rules` has passed frame_rules_check, or is NULL. */
enum frame_origin frame_rules_origin(const struct json *rules, const struct trace_frame *frame);
