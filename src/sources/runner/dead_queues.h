/* Compares the dead-letter queues that a reader finds with those that its source has read before. */
#pragma once

#include "sources/runner/runner.h"

struct dead_queue {
    char *name;
    char *error; /* or NULL */
    bool was_read;
};

/* Starts as zeros. */
struct source_queues {
    struct dead_queue *items; /* sorted by name */
    size_t count;
};

void source_queues_release(struct source_queues *list);
/* The number of queues without an error. */
size_t source_queues_count_readable(const struct source_queues *list);

/* The rest runs on the loop. */

/* Stores which queues were read, forgets those that the source no longer has, and sets the runner's queue_error. */
void source_queues_review(const struct source_queues *list, struct runner *runner);
/* Stores that the source has collected the backlog of the readable queues. */
void source_queues_note_caught_up(const struct source_queues *list, const struct runner *runner);
