/* Recording a move in a trail that may be full. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Like trail_add, but a full trail gives up an old entry. It keeps every mask, the hops of forwarding, the last redrive mark, and the
 * first visit to each queue since that mark. False if it has no other entries; `ret` is then unchanged. */
bool trail_extend(const struct engine *e, struct span trail, uint64_t queue, enum reason reason,
                  uint8_t ret[static TRAIL_MAX * TRAIL_ENTRY_BYTES], size_t *ret_bytes);
