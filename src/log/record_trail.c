/* The trail in a message record: the queues that dead-lettered it, each with the reason. */
#include "base/le.h"
#include "log/record.h"

#include <string.h>

bool trail_add(struct span trail, uint64_t queue, enum reason reason,
               uint8_t ret[static TRAIL_MAX * TRAIL_ENTRY_BYTES], size_t *ret_bytes) {
    if (trail.n >= TRAIL_MAX * TRAIL_ENTRY_BYTES)
        return false;
    if (trail.n)
        memmove(ret, trail.p, trail.n);
    le_put64(ret + trail.n, queue);
    ret[trail.n + 8] = (uint8_t)reason;
    *ret_bytes = trail.n + TRAIL_ENTRY_BYTES;
    return true;
}

uint64_t trail_queue(struct span trail, size_t index) {
    return index < trail.n / TRAIL_ENTRY_BYTES ? le_get64(trail.p + index * TRAIL_ENTRY_BYTES) : 0;
}

bool trail_has(struct span trail, uint64_t queue, enum reason reason) {
    for (size_t at = trail.n; at >= TRAIL_ENTRY_BYTES; at -= TRAIL_ENTRY_BYTES) {
        const uint8_t *p = trail.p + at - TRAIL_ENTRY_BYTES;
        if (p[8] == REASON_PERMANENT || p[8] == REASON_REJECTED)
            return false;
        if (le_get64(p) == queue && p[8] == (uint8_t)reason)
            return true;
    }
    return false;
}

bool trail_includes(struct span trail, uint64_t queue) {
    for (size_t at = 0; at < trail.n; at += TRAIL_ENTRY_BYTES) {
        if (le_get64(trail.p + at) == queue)
            return true;
    }
    return false;
}

bool trail_leads_back(struct span trail, uint64_t from, uint64_t to) {
    for (size_t at = 0; at < trail.n; at += TRAIL_ENTRY_BYTES) {
        uint64_t queue = le_get64(trail.p + at);
        if (queue == from || queue == to)
            return queue == to;
    }
    return false;
}
