/* Decides which copies of a message are stored although its idempotency key is known (src/engine/publish/README.md#idempotency). */
#pragma once

#include "engine/publish/publish.h"

/* Keys belong to the topic if there is one, else to `q`. Returns the id of the earlier publish with the message's key, or 0. */
uint64_t batch_find_original(const struct batch *b, size_t message, const struct queue *q);
/* Sets the message's result, unless one of its copies is stored. */
void batch_note_duplicate(const struct batch *b, size_t message, uint64_t original);

/* For a queue's key. True, and noted, unless the original is cancelled or the message is its retry. */
bool batch_is_duplicate(const struct batch *b, size_t message, const struct queue *q);
/* For a topic's key. The message's copies are the last ones, from `first`. A retry keeps them all. Otherwise only those stay whose queue
 * has a cancelled copy of the original; if there is none, the duplicate is noted. */
void batch_remove_duplicates(struct batch *b, size_t message, size_t first, uint64_t original);
/* The key of a copy with `is_replacement`, which belongs to its queue and the topic together. */
struct hash128 replacement_key_hash(const struct batch *b, const struct copy *c);
