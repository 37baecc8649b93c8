/* The candidates of an ambiguous letter: the queues in which it may have failed
 * (src/engine/delivery/dead_letters/README.md#ambiguous-letters). They are entries of its trail that also select masks. Internal to
 * src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Queue numbers, without repetitions. */
struct candidates {
    uint64_t queues[TRAIL_MAX];
    size_t count;
};

bool candidates_contain(const struct candidates *c, uint64_t queue);
/* A full set stays as it is. */
void candidates_add(struct candidates *c, uint64_t queue);

struct candidates candidates_read(struct span trail);
/* Returns `trail` with these candidates in place of its own, as far as they fit. It keeps all masks. The result is in `buffer`. */
struct span candidates_write(const struct engine *e, const struct candidates *c, struct span trail,
                             uint8_t buffer[static TRAIL_MAX * TRAIL_ENTRY_BYTES]);
/* Writes the names of the queues that still exist, and returns their number. */
size_t candidates_names(const struct engine *e, const struct candidates *c,
                        struct span ret[static TRAIL_MAX]);
/* Sets the view's `candidates`, which are valid until the next call. */
void candidates_view(struct engine *e, struct message_view *v);
