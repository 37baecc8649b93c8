/* The ordered sets of a queue: treaps through the slots' own links. Part of state.h. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct engine_state;
struct queue;
struct slot;

/* Those that are ready stand in lanes, each by (priority, id). From which one the next is taken, says
 * selection.c; from which ones the length of a queue may take, length.c. */
enum lane {
    LANE_NEW,
    LANE_RETURNED,
    LANE_STAYS,
    LANE_RETRY,
    LANE_MANY,    /* of a fair queue: there were many of its key, */
    LANE_MOST,    /* or very many. Retries, too */
    LANE_RESUMED, /* retries of a message that was suspended */
    LANE_BEHIND,  /* sent again by a job */
    LANE_COUNT,
};

enum set {
    SET_READY,   /* pending, by (lane, priority, id) */
    SET_WAITING, /* pending, for a time or deferred */
    SET_PROCESSING,
    SET_SUCCEEDED,
    SET_KEPT, /* succeeded, for its idempotency key */
    SET_DEAD,
    SET_PARKED,
    SET_DISCARDED,
    SET_HELD,       /* pending, behind the head of its key */
    SET_UNSENT,     /* outbound, and not yet confirmed by the broker */
    SET_DEAD_ASIDE, /* dead and not claimable: leased, deferred or replaced by an edited copy */
    SET_SENT,       /* kept copies: succeeded and outbound (engine/kept_copies.h) */
    SET_COUNT,
};

void set_add(struct engine_state *st, struct queue *q, enum set set, uint32_t i);
void set_remove(struct engine_state *st, struct queue *q, enum set set, uint32_t i);
uint32_t set_first(const struct engine_state *st, const struct queue *q, enum set set);
/* Where it stands among those of its queue, within its line: its id, or where it came in later. */
uint64_t slot_arrival(const struct engine_state *st, const struct slot *s);
/* The first one whose key is above that of (line, arrival); the line counts in SET_READY only. */
uint32_t set_after(const struct engine_state *st, const struct queue *q, enum set set,
                   unsigned line, uint64_t arrival);
/* The last one whose key is below that. */
uint32_t set_before(const struct engine_state *st, const struct queue *q, enum set set,
                    unsigned line, uint64_t arrival);
/* Lists up to `max` slots after `arrival`, in order, and returns their number. Not for SET_READY. */
uint32_t set_list_after(const struct engine_state *st, const struct queue *q, enum set set,
                        uint64_t arrival, uint32_t max, uint32_t *ret_slots);
/* In SET_READY: one for each lane and priority, falling. */
#define LANE_LINES (PRIORITY_MOST + 1)
#define LINES (LANE_COUNT * LANE_LINES)
unsigned line_number(unsigned lane, unsigned priority);
enum lane slot_lane(const struct slot *s);
unsigned slot_line(const struct slot *s);
/* For a ready message. True if it has failed, or has waited since a delivery, unless it was resent. */
bool slot_is_retry(const struct slot *s);

#define SKIPPED_SLOTS_MAX 1024 /* in one search */
/* The first ready message of the lane that is not isolated, or 0. The queue remembers up to which key all are isolated, so a search
 * that stops at its limit is continued by the next one. */
uint32_t lane_first_not_isolated(const struct engine_state *st, struct queue *q, enum lane lane);
