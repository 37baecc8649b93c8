#include "engine/inspect/routing/trail.h"

#include "engine/inspect/routing/redrive_mark.h"

static bool is_move(struct span trail, size_t index) {
    return !(trail_queue(trail, index) & MASK_ONLY) &&
           trail.p[(index + 1) * TRAIL_ENTRY_BYTES - 1] != REASON_NONE;
}

/* True if an entry from `first` on, and before `index`, names the same queue. */
static bool is_repeat(struct span trail, size_t first, size_t index) {
    return trail_includes(
        span_of(trail.p + first * TRAIL_ENTRY_BYTES, (index - first) * TRAIL_ENTRY_BYTES),
        trail_queue(trail, index));
}

/* The oldest repeated visit, or else the oldest visit to a queue without a mask; 0 if there is neither. The first entry always stays.
 * `recent` is the index after the last redrive mark, or 0. */
static size_t find_spare_entry(const struct engine *e, struct span trail, size_t recent) {
    for (size_t i = 1; i < TRAIL_MAX; i++)
        if (i + 1 != recent && is_move(trail, i) && is_repeat(trail, i < recent ? 0 : recent, i))
            return i;
    for (size_t i = 1; i < (recent > 0 ? recent - 1 : TRAIL_MAX); i++)
        if (is_move(trail, i) && !trail_entry_has_mask(e, trail_queue(trail, i)))
            return i;
    return 0;
}

bool trail_extend(const struct engine *e, struct span trail, uint64_t queue, enum reason reason,
                  uint8_t ret[static TRAIL_MAX * TRAIL_ENTRY_BYTES], size_t *ret_bytes) {
    if (trail.n != TRAIL_MAX * TRAIL_ENTRY_BYTES)
        return trail_add(trail, queue, reason, ret, ret_bytes);
    const size_t recent = reason == REASON_MANUAL
                              ? TRAIL_MAX + 1
                              : TRAIL_MAX - trail_since_redrive(trail).n / TRAIL_ENTRY_BYTES;
    const size_t at = find_spare_entry(e, trail, recent) * TRAIL_ENTRY_BYTES;
    if (at == 0)
        return false;
    const size_t kept = trail.n - TRAIL_ENTRY_BYTES;
    memmove(ret, trail.p, at);
    memmove(ret + at, trail.p + at + TRAIL_ENTRY_BYTES, kept - at);
    return trail_add(span_of(ret, kept), queue, reason, ret, ret_bytes);
}
