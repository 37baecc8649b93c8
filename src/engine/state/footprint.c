#include "engine/state/footprint.h"

#include "engine/state/state.h"

/* The optional fields that a message's record gains (log/record.c), with padding.
 * The second also covers a due time, which a dead letter lacks. */
#define FIRST_FAILURE_BYTES 8U
#define FIRST_DEATH_BYTES 48U

bool slot_is_scattered(const struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    return x->history >= slot_position(s) + slot_record_bytes(s) + x->history_bytes;
}

/* `sign` is 1 or -1, modulo 2^64. Every change of state calls this twice, and a constant sign halves its cost. */
__attribute__((always_inline)) static inline void count(struct footprint *f,
                                                        const struct engine_state *st,
                                                        const struct slot *s, uint64_t sign) {
    const struct extra *x = slot_extra(st, s);
    uint64_t history = x->history_bytes, bytes = slot_record_bytes(s) + history;
    uint64_t kib_squared = (bytes / 1024) * (bytes / 1024);
    /* State records contain the new fields too, so their size also covers the growth of the record. */
    bool is_scattered = history > 0 && slot_is_scattered(st, s);
    if (is_scattered) {
        f->demand.debt.bytes += sign * history;
        f->demand.debt.kib_squared += sign * kib_squared;
    }
    if (s->state == STATE_PROCESSING)
        f->demand.settle_bytes += sign * SETTLE_BYTES;
    bool is_finished = s->state == STATE_SUCCEEDED || s->state == STATE_DISCARDED;
    if (!is_finished) {
        log_pins_count(&f->pins, slot_position(s), slot_record_bytes(s), (uint32_t)sign);
        f->demand.growth.kib_squared += is_scattered ? 0 : sign * kib_squared;
    }
    if (is_finished) {
        uint64_t own_payload = s->is_shared ? 0 : s->payload_bytes;
        f->finished_bytes += sign * (s->aside ? own_payload + history : bytes);
        f->kept_copy_bytes += s->is_kept_copy ? sign * bytes : 0;
        f->evictable_messages += s->aside ? 0 : sign;
    } else if (!x->letter) {
        f->retry_history_bytes += sign * history;
        f->demand.growth.bytes +=
            sign * (FIRST_DEATH_BYTES + (x->first_failed_at ? 0 : FIRST_FAILURE_BYTES));
    }
}

void footprint_add(struct footprint *f, const struct engine_state *st, const struct slot *s) {
    count(f, st, s, 1);
}

void footprint_remove(struct footprint *f, const struct engine_state *st, const struct slot *s) {
    count(f, st, s, UINT64_MAX);
}
