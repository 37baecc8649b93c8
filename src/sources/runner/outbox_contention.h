/* Decides whether another reader takes rows from an outbox (src/sources/postgres/README.md#other-readers). No I/O; one thread at a time. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Initially zero. */
struct outbox_contention {
    int sightings;
    bool is_seen; /* the database has shown the other reader's session repeatedly */
    int score;
    int64_t missed_at;
    uint64_t missing_rows; /* not yet attributed to another reader */
};

void contention_note_sighting(struct outbox_contention *c, bool is_visible);
/* `missing` of the `count` rows of a deletion were already gone. */
void contention_note_deletion(struct outbox_contention *c, int64_t now, size_t count,
                              size_t missing);
bool contention_has_other_reader(const struct outbox_contention *c, int64_t now);
/* The number of rows that another reader has deleted since the last call. */
uint64_t contention_take_lost(struct outbox_contention *c, int64_t now);
