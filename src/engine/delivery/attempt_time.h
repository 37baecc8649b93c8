/* The total time of an attempt, from its claim and across all extensions of its lease. Internal to src/engine/.
 *
 * The policy's time limit has no record: it caps the lease, or sets the timer of a delivery without one (state/place.c). The time
 * of the claim is in the message's history, which is read only if there is a limit or the attempt was long. */
#pragma once

#include "engine/messages.h"
#include "engine/store/context.h"

/* The first lease of an attempt. CLAIM_HELD stays. */
static inline int64_t attempt_first_lease_ms(const struct queue *q, const struct claim *claim,
                                             int64_t lease_ms) {
    const int64_t max_ms = effective_lease_total_ms(&q->effective, claim->knows_time_limit);
    return max_ms > 0 && lease_ms > max_ms ? max_ms : lease_ms;
}

/* The time of the claim of its last delivery, from its history. */
int64_t attempt_claimed_at(struct engine *e, const struct slot *s);
/* The latest end of the lease of the message's last delivery, or TIME_NEVER. */
int64_t attempt_deadline(struct engine *e, const struct slot *s);
/* For a delivery whose timer is due: true if it lasted until the time limit. */
bool attempt_has_timed_out(struct engine *e, const struct slot *s);
/* Lets the time limit of a delivery count from now, if the queue has one and the log has room. The caller then extends the lease. */
void attempt_restart(struct engine *e, const struct slot *s, int64_t now);

/* True until its first extension since the server started, which reads the time of its claim. */
bool attempt_predates_start(const struct engine *e, const struct slot *s);
/* Statistics for the doctor and the queue's health. Call them before the message changes. */
void attempt_note_extension(struct engine *e, struct slot *s, int64_t now);
void attempt_note_success(struct engine *e, const struct slot *s, int64_t now);
/* The time since its claim. */
int64_t attempt_elapsed_ms(struct engine *e, const struct slot *s, int64_t now);
