/* The engine's memory limit. At the limit, new messages are refused with ERR_MEMORY_FULL and every other
 * operation continues. Usage is computed from the state, not measured: src/log/README.md#memory.
 * Loop thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct engine;

struct engine_memory {
    uint64_t used_bytes;
    uint64_t retained_bytes; /* of those, all but the messages that engine_evict could remove */
    uint64_t overhead_bytes; /* of those, for queues, bindings and causes: consuming frees none */
    uint64_t capacity_bytes; /* 0: no limit */
    uint64_t evicted;        /* messages removed by engine_evict since the start */
};

struct engine_memory engine_memory(const struct engine *e);
/* The part of used_bytes that is charged to idempotency keys and succeeded messages. Near the limit,
 * only a key keeps such a message. */
uint64_t engine_memory_key_bytes(const struct engine *e);
bool engine_memory_is_full(const struct engine *e);
void engine_limit_memory(struct engine *e, uint64_t capacity_bytes);
/* Sets the memory that the alerts of all queues take, which is part of used_bytes. */
void engine_memory_set_alert_bytes(struct engine *e, uint64_t bytes);

/* Near the limit, removes finished messages before their retention ends: succeeded ones, then discarded
 * ones, then kept copies. Does a bounded amount of work, and returns true when it should be called again at once. */
bool engine_evict(struct engine *e);
