/* The history of each queue's oldest unfinished message, which may be running, blocked or waiting for a retry. One owner.
 *
 * A moment has no member for it, so it is a series of its own, under another key. Busy queues would double the
 * size of the history. So the series has a due time only if that is at least a minute before the one of the oldest ready message, or
 * before the present. */
#pragma once

#include "engine/happened.h"
#include "history/timeline.h"

/* The last recorded value of each queue, by its place in the engine. Zeros are the initial state. */
struct unfinished_log {
    struct unfinished_entry *entries;
    size_t count;
};

void unfinished_log_release(struct unfinished_log *log);
/* True if `due_s` must be recorded, which the caller then does. */
bool unfinished_log_update(struct unfinished_log *log, uint32_t place,
                           const struct queue_happened *q, uint32_t due_s);

/* The value of the series, in seconds since the epoch, or 0. */
uint32_t unfinished_due_s(const struct queue_happened *q, int64_t now);
/* True if the passing of time alone can change that value. */
bool unfinished_is_recent(const struct queue_happened *q, int64_t now);

/* `queue` is a timeline_key, or TIMELINE_ALL, whose series has the highest key. */
static inline uint64_t unfinished_key(uint64_t queue) {
    return ~queue;
}

/* Trimming carries a moment forward only if it has `waiting`. */
static inline struct moment unfinished_moment(uint64_t queue, uint32_t due_s) {
    return (struct moment){
        .queue = unfinished_key(queue), .waiting = due_s != 0, .oldest_s = due_s};
}
