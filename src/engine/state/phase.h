/* A message's phase in its life cycle. It is derived from the stored fields, and selects a row of the transition table
 * (engine/store/transition.h). */
#pragma once

#include "log/record.h"

struct engine_state;
struct slot;

enum message_phase {
    PHASE_NONE,
    /* Pending or processing: */
    PHASE_LIVE,
    PHASE_IN_DLQ,   /* a dead letter, or a copy of one, that its queue's consumers may receive */
    PHASE_UNROUTED, /* failed, and waiting until its dead-letter exchange has a route */
    PHASE_RESENT,   /* replayed, redriven or edited, or the successor of such a message */
    /* Resent to another broker: */
    PHASE_UNSENT,
    PHASE_OBSERVED, /* confirmed; it may still return */
    PHASE_KEPT,     /* not returned; the server keeps a copy */

    PHASE_DEAD,
    PHASE_SUCCEEDED,
    PHASE_DISCARDED,
    MESSAGE_PHASE_COUNT,
};

/* Up to release 0.5, `is_unroutable` could stay set in the other phases, where it has no meaning. */
static inline bool phase_keeps_unroutable(enum message_phase phase) {
    return phase == PHASE_UNROUTED || phase == PHASE_DEAD || phase == PHASE_DISCARDED;
}

enum message_phase image_phase(const struct message_image *m);
enum message_phase slot_phase(const struct engine_state *st, const struct slot *s);
