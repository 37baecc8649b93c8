/* The record of each message's latest delivery, and the lists of the suspended retries. Neither is durable: after a restart, a retry
 * is due again, and delivery/suspension.h decides anew. Part of state.h. */
#pragma once

#include "protection/delivery_end.h"

struct engine_state;
struct queue;
struct slot;

/* The messages of a failing key, and those that their key blocks (line_would_hold), have lists of their own, so that they do not hold
 * up the probes of the others. */
enum suspended_list { SUSPENDED_GENERAL, SUSPENDED_BY_KEY, SUSPENDED_BLOCKED, SUSPENDED_LISTS };

/* The records have the indexes of the messages' extras, and their pages are allocated on demand. */
struct delivery_records {
    struct delivery_record **pages;
    uint32_t page_count;
};

/* NULL if the message's latest delivery has no record. */
struct tracked_delivery *delivery_find(const struct engine_state *st, const struct slot *s);
/* Adds an empty record if there is none. */
struct tracked_delivery *delivery_need(struct engine_state *st, const struct slot *s);
/* For a message that was just delivered. It continues the record of the previous delivery in this queue, if there is one. */
struct tracked_delivery *delivery_begin(struct engine_state *st, const struct slot *s);
void delivery_records_release(struct delivery_records *all);

/* Appends a waiting message to a list. */
void suspended_add(struct engine_state *st, uint32_t i, enum suspended_list list);
void suspended_remove(struct engine_state *st, uint32_t i);
/* Moves a suspended message into SUSPENDED_BLOCKED or out of it, as its line requires. */
void suspended_follow_line(struct engine_state *st, uint32_t i);
/* Moves the first message of the list to its end, and returns it. The list is not empty. */
uint32_t suspended_rotate(const struct engine_state *st, struct queue *q, enum suspended_list list);

/* True if its key has one message, or one batch, in flight at a time. */
bool slot_is_ordered(const struct engine_state *st, const struct slot *s);
/* The same, and others wait until it is finished. */
bool slot_blocks_key(const struct engine_state *st, const struct slot *s);
