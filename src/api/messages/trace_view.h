/* A parsed stack trace as JSON. Any thread. */
#pragma once

#include "base/json.h"

/* Writes the member `trace` if the detail contains one. `rules` is a queue's `application_frames`, or NULL. */
void view_trace(struct json_writer *w, struct span detail, const struct json *rules);
