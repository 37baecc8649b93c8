/* The open incidents of a queue (health/incidents.h) as JSON. Loop thread. */
#pragma once

#include "base/bytes.h"

struct engine;

/* Appends an array, or nothing if there are none. Titles have no values, so any reader of the queue may see it. */
void view_incidents(struct engine *e, int64_t now, struct span queue, struct buf *out);
