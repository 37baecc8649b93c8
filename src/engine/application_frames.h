/* A queue's rules for the origin of stack frames (model/stacktrace/frame_rules.h). Loop thread. */
#pragma once

#include "base/bytes.h"

struct engine;
struct json;

/* NULL if the queue or its rules do not exist. Valid until its policy changes. */
const struct json *engine_frame_rules(const struct engine *e, struct span queue);
