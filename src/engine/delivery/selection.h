/* Selects the ready message that a claim gets. Only ready messages qualify, so the order within a key is kept. Internal to
 * src/engine/. */
#pragma once

#include "engine/messages.h"
#include "engine/store/context.h"
#include "protection/protection.h"

struct search {
    struct engine_state *st;
    struct queue *q;
    int64_t now;
    const struct claim *claim;
    const struct work_request *request; /* NULL if the claim is not tracked */
    uint32_t last;                      /* the slot whose key's batch continues, or 0 */
    bool skips_isolated;
    bool is_held_back; /* set if the protection has withheld a message */
};

/* Returns a slot, or 0. Until a delivery or an outcome, it selects the same message again. */
uint32_t select_message(struct search *s);
/* Reads only `st` and `q`. */
bool has_new_of_several_priorities(const struct search *s);
/* True if a queue with `protect` is over half of a length limit on its ready messages. */
bool is_near_length_limit(const struct queue *q);
/* Call before the message is delivered. */
void selection_note_turn(struct queue *q, const struct slot *s);

/* True if a ready message has not been delivered or resent, has not waited for a delay, and is not behind others of a busy key. */
static inline bool queue_has_new(const struct queue *q) {
    return q->ready_in[LANE_NEW] > 0;
}
