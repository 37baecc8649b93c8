/* Shared by the two phases of a salvage. Internal to src/engine/. */
#pragma once

#include "base/hash_table.h"
#include "engine/salvage.h"
#include "engine/store/context.h"

/* An unfinished message that the log mentions but does not contain so far. */
struct missing_message {
    struct hash_link link; /* first */
    uint64_t id, queue;    /* queue: its number, 0 = unknown */
};

struct salvage {
    struct salvage_io io;
    struct engine_state st; /* its positions refer to the damaged log */
    struct buf record;      /* the last one read */
    bool has_failed;

    struct hash_table missing;
    struct buf history_links; /* see salvage_previous_event */
    uint64_t last_gap;        /* position; 0 = none */
    bool knows_next_id;       /* st.next_id was exact at some point */
    uint64_t gap_bytes;       /* lost since then */
};

/* On failure these set has_failed. The result is valid until the next read. */
bool salvage_read(struct salvage *v, uint64_t position, struct log_record *ret) MUST_CHECK;
bool salvage_read_message(struct salvage *v, const struct slot *s,
                          struct record_message *ret) MUST_CHECK;

/* After the replay: removes the messages whose shared payload is lost, and notes them as missing. */
void salvage_drop_incomplete(struct salvage *v);

/* The event before the one at `position` in a message's attempt history: `stored`, or the nearest
 * intact one if that is lost. */
uint64_t salvage_previous_event(const struct salvage *v, uint64_t position, uint64_t stored);
