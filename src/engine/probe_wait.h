/* Tells the consumer service which claims it can omit, because the queue's protection has slowed their workers. Loop thread. */
#pragma once

#include <stdint.h>

struct claim;
struct engine;
struct queue;

/* The claim gets nothing before this time, as long as the queue's epoch stays the same and is not 0. Returns 0 if it may get the next
 * message. `q` is from engine_watch. */
int64_t engine_probe_wait_until(struct queue *q, int64_t now, const struct claim *claim);
uint64_t engine_probe_epoch(struct engine *e, struct queue *q, int64_t now);
