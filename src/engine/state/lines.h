/* The messages of each key in order, which decides those of an ordered queue that may be delivered. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct engine_state;
struct key_hold;
struct line;
struct line_place;
struct queue;
struct slot;

/* The placeholders of key_holds.h. */
uint32_t line_add_placeholder(struct engine_state *st, const struct queue *q,
                              const struct key_hold *h);
void line_remove_placeholder(struct engine_state *st, uint32_t placeholder);
uint32_t line_of_placeholder(const struct engine_state *st, uint32_t placeholder);

/* By its image, which says whether and where it stands; after slot_attach or before slot_free. May
 * hold or let go others of its key. */
void line_follow(struct engine_state *st, uint32_t slot);
/* True when the slot has to wait behind another: asked while it is attached. */
bool line_holds(const struct engine_state *st, const struct slot *s);
/* For a message that waits for its time: true if it would be held if it were due. */
bool line_would_hold(const struct engine_state *st, const struct slot *s);
/* Its time has come, or its queue goes by another order now: holds it or lets it go. */
void line_review(struct engine_state *st, uint32_t slot);
/* Of a queue that goes in batches: the one that may go when this one was handed out; the first one of the line
 * whose turn it is. 0 = none. */
uint32_t line_next(const struct engine_state *st, uint32_t slot);
/* The slot after or before this one in its line, or 0. */
uint32_t line_neighbor(const struct engine_state *st, const struct slot *s, bool is_after);
uint32_t line_turn(const struct engine_state *st, const struct queue *q);
/* The same, after lines with an isolated head have lost their turn. 0 also if SKIPPED_SLOTS_MAX of them did. */
uint32_t line_turn_not_isolated(struct engine_state *st, struct queue *q);
void line_set(struct engine_state *st, uint32_t slot, uint64_t key, uint64_t rank);
void line_clear(struct engine_state *st, uint32_t slot); /* it leaves its key for good */
struct line_place *slot_line_place(const struct engine_state *st,
                                   const struct slot *s);                        /* or NULL */
const struct line *line_of(const struct engine_state *st, const struct slot *s); /* or NULL */
const struct line *line_of_key(const struct engine_state *st, const struct queue *q,
                               uint64_t key); /* or NULL */
const struct line_place *line_place_at(const struct engine_state *st, uint32_t i);
/* The slot that the holder of the key's lock may claim after `last` (0: at first), or 0. */
uint32_t line_claimable(const struct engine_state *st, const struct queue *q, uint64_t key,
                        uint32_t last);
void lines_release(struct engine_state *st);

/* Of a queue without order, and detached: into the line of its key, which holds it until line_clear. */
void line_take_in(struct engine_state *st, uint32_t slot, uint64_t key);
/* The first that is there for that; 0 = none. */
uint32_t line_taken_in(const struct engine_state *st, const struct queue *q, uint64_t key);
/* How many of the key are pending. */
uint64_t line_pending(const struct engine_state *st, const struct queue *q, uint64_t key);
/* The key was parked, unparked, locked or unlocked. */
void line_reconsider(struct engine_state *st, const struct queue *q, uint64_t key);
