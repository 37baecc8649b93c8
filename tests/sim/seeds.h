/* What both simulators do with a seed: each runs in a process of its own, so that a failed assert is one seed's
 * failure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Calls run(ctx) there, with a limit on processor time: the simulators never wait, and run at a low priority. `text` is shared
 * memory that receives the reason for a failure, or else how the process ended. True if the seed passed. */
bool seed_passes(void (*run)(const void *ctx), const void *ctx, unsigned seconds_max, char *text,
                 size_t text_bytes);
uint64_t seed_fresh(void);
/* Processor time of all seeds so far: what else the machine does takes none of it. */
int64_t seeds_worked_us(void);
