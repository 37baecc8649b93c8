/* The keys that a person parked in a queue. Where messages have an order, their line is held as it stands. Where they
 * have none, those of the key are taken into a line of their own (line_take_in) by whoever finds them: who reads a key on
 * its way in, changes a message, claims, or looks for them (engine/delivery/park.c). Which ones were found is not durable. */
#pragma once

#include "log/log.h"
#include "log/record.h"

struct engine_state;
struct queue;

struct parked_key {
    uint64_t key;                   /* hash, as of its line */
    struct record_parked_key image; /* its spans point into texts */
    char *texts; /* NULL: parked no more, but some of its messages are still held */
    uint64_t position;
    size_t image_bytes;
};

/* Of a queue that has some. */
struct parked_keys {
    struct parked_key *keys; /* in the order in which they were parked */
    uint32_t count, cap;
    uint32_t parked; /* of them: the others are being let go */
    /* Without an order: of what is pending, all that arrived up to here is held if it has to be. */
    uint64_t reached;
};

void apply_parked_key(struct engine_state *st, const struct record_parked_key *r, uint64_t position,
                      size_t bytes);

/* NULL = it is not parked. */
const struct parked_key *parked_key_find(const struct queue *q, uint64_t key);
uint32_t queue_keys_parked(const struct queue *q);
/* There may be messages to hold, or to let go. */
bool queue_has_keys_to_follow(const struct queue *q);
/* Those that are parked no more, and hold nothing. */
void parked_keys_forget(struct engine_state *st, struct queue *q);
/* With the queue's memory: nothing else is changed. */
void parked_keys_release(struct queue *q);
void queue_unpark_all(struct engine_state *st, struct queue *q);

/* A message that is written (a slot, detached): held when it is pending in a queue without order and its key is parked.
 * The key is not known (its p is NULL) when the log is read and the data is large. */
void hold_by_hand(struct engine_state *st, uint32_t i, struct span key);
