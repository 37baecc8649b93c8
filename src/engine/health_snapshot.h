/* The evidence behind a queue's verdict as JSON, which is stored with its open alerts (src/health/README.md#restarts). Loop thread. */
#pragma once

#include "base/json.h"

struct engine;

/* False while the disk is full. A snapshot then has only the server's refusal of producers, so that it spares the reserve. */
bool engine_health_snapshot_fits(const struct engine *e);
/* Writes one object. It does not change while the queue is idle. */
void engine_health_snapshot(const struct engine *e, int64_t now, struct span queue,
                            struct json_writer *w);
/* Call it before the first outcome. `snapshot` may be NULL. Returns true if it had the evidence. */
bool engine_health_restore(struct engine *e, struct span queue, const struct json *snapshot);
/* Call it once the time is known after that. The time without a server does not end a verdict. */
void engine_health_resume(struct engine *e, int64_t now, struct span queue);
