/* The table of queues. */
#pragma once

#include "log/record.h"

struct engine_state;
struct queue;

struct queue *queue_at(const struct engine_state *st, uint32_t place);
struct queue *queue_by_number(const struct engine_state *st, uint64_t number);
struct queue *queue_by_name(const struct engine_state *st, struct span name);
/* The same, unless it was deleted and only holds its dead letters (vacate.h). */
struct queue *queue_in_use(const struct engine_state *st, struct span name);
/* The messages that survive the deletion of the queue as dead letters. */
uint64_t queue_kept(const struct queue *q);
/* Dead and unrouted messages; unfinished ones that did not die; these and the succeeded ones. */
uint64_t queue_dead(const struct queue *q);
uint64_t queue_undead(const struct queue *q);
uint64_t queue_rest(const struct queue *q);

/* Deleted, and it has something that has to go, or nothing to stay for. */
bool queue_is_emptying(const struct queue *q);
struct queue *queue_new(struct engine_state *st, uint64_t number); /* nameless */
/* Copies its texts and compiles its rules. */
void queue_take_texts(struct queue *q, const struct record_queue *r);
/* The queue that a record names. During recovery it is nameless until its image has been read. */
struct queue *queue_of_record(struct engine_state *st, uint64_t number);
void queue_set_name(struct engine_state *st, struct queue *q, struct span name);
/* its name is free; it stays until its messages are gone */
void queue_lose_name(struct engine_state *st, struct queue *q);
/* empty; freed now, or when the last watcher leaves */
void queue_remove(struct engine_state *st, struct queue *q);
void queues_release(struct engine_state *st);
struct record_queue queue_image(const struct queue *q);

/* Tells watchers that there may be a message; state_woken returns one such queue, or NULL. */
void queue_wake(struct engine_state *st, struct queue *q);
struct queue *state_woken(struct engine_state *st);
void queue_unwatch(struct queue *q);

/* The queue is deleted: then only what died there stays, if that. */
bool goes_with_queue(const struct queue *q, bool is_moved);

bool queue_has_worker(const struct queue *q, int64_t now);
/* policy_admits, without parsing the list again. */
bool queue_admits(const struct queue *q, struct span from);
/* NULL unless `q` is an error queue with that policy member. Accepts NULL. */
const struct json *queue_error_mapping(const struct queue *q);
