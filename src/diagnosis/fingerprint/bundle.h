/* Leaves out the names that a JavaScript bundler changes with each release. Pure functions; any thread. */
#pragma once

#include "model/stacktrace/trace.h"

bool bundle_is_minified(const struct trace *t);

/* Returns a frame of `t` without a content hash in its file name. Minified code keeps only a method's name. */
struct trace_frame bundle_stable_frame(const struct trace *t, struct trace_frame frame);

/* Copies the message without minified variables, as in "e.map is not a function". `out` holds message.n bytes. */
struct span bundle_stable_message(struct span message, uint8_t *out);
