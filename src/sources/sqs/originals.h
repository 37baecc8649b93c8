/* The stored dead letters whose deletion SQS has not confirmed. The reader keeps the list, and a writer consults it so that it
 * does not return a letter to a queue that still has the original. Any thread. */
#pragma once

#include "base/bytes.h"

/* Hashes. A letter is found by its content, because after a second death it has the MessageId of its first. */
struct sqs_original {
    uint64_t content, message_id;
};

struct sqs_originals;

void *sqs_originals_new(void);
void sqs_originals_free(void *originals);

uint64_t sqs_content_hash(struct span queue, struct span body);

/* Replaces the receipt handle of an earlier receive. Does nothing if the list is full. */
void sqs_originals_add(struct sqs_originals *all, struct sqs_original original, const char *handle);
void sqs_originals_remove(struct sqs_originals *all, struct sqs_original original);
/* Finds one with this content, and appends its receipt handle. */
bool sqs_originals_find(struct sqs_originals *all, uint64_t content, struct buf *handle,
                        struct sqs_original *ret);
