/* The memory that queues take apart from their messages, for engine/memory.h. Not durable. */
#pragma once

#include <stdint.h>

struct queue;

struct queue_memory {
    uint64_t bytes;
    uint64_t evidence_bytes; /* in addition: these grow with the queue's failures and workers */
};

/* Updates the queue's part of the total. Call after a change of its policy, and after allocating for it. */
void queue_memory_update(struct queue *q);
void queue_memory_remove(struct queue *q);
