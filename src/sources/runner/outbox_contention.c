#include "sources/runner/outbox_contention.h"

#include <sys/param.h>

/* A pool still shows the last statement of a reader that has ended, but for fewer checks than these. */
enum { SIGHTINGS_MIN = 4 };
/* An intact batch subtracts 1, so the score rises only while more than one batch in 50 is taken. */
enum { TAKEN_BATCH_SCORE = 50, SCORE_MIN = 5 * TAKEN_BATCH_SCORE, SCORE_MAX = 2 * SCORE_MIN };
enum { MEMORY_MS = 10 * 60 * 1000 };

void contention_note_sighting(struct outbox_contention *c, bool is_visible) {
    c->sightings = is_visible ? MIN(c->sightings + 1, SIGHTINGS_MIN) : MAX(c->sightings - 1, 0);
    c->is_seen = c->sightings == SIGHTINGS_MIN || (c->is_seen && c->sightings > 0);
}

void contention_note_deletion(struct outbox_contention *c, int64_t now, size_t count,
                              size_t missing) {
    if (now - c->missed_at >= MEMORY_MS)
        c->score = 0;
    if (c->score == 0)
        c->missing_rows = 0;
    if (missing > 0 && (c->is_seen || 2 * missing >= count)) {
        c->score = MIN(c->score + TAKEN_BATCH_SCORE, SCORE_MAX);
        c->missed_at = now;
        c->missing_rows += missing;
    } else if (c->score > 0) {
        c->score--;
    }
}

bool contention_has_other_reader(const struct outbox_contention *c, int64_t now) {
    return c->is_seen || (c->score >= SCORE_MIN && now - c->missed_at < MEMORY_MS);
}

uint64_t contention_take_lost(struct outbox_contention *c, int64_t now) {
    const uint64_t lost = contention_has_other_reader(c, now) ? c->missing_rows : 0;
    c->missing_rows -= lost;
    return lost;
}
