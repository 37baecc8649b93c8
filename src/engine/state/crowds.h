/* The number of unfinished messages that each key has in a fair queue. */
#pragma once

#include <stdint.h>

struct engine_state;

uint32_t crowd_size(const struct engine_state *st, uint64_t key);
/* By its image it belongs to that of its key. */
void crowd_join(struct engine_state *st, uint32_t slot, uint64_t key);
/* It is finished, or leaves its queue. */
void crowd_leave(struct engine_state *st, uint32_t slot);
void crowds_release(struct engine_state *st);
