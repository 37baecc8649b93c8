/* Deletes or releases received messages in the background, while the reader's client runs. One thread at a time. */
#pragma once

#include "sources/sqs/originals.h"
#include "sources/sqs/queues.h"

/* The messages of one DeleteMessageBatch. */
struct sqs_deletion {
    size_t count;
    bool is_live;
    struct sqs_original originals[SQS_BATCH_ENTRIES];
};

struct sqs_receipts {
    struct sqs_client *client;
    struct sqs_originals *originals;
    struct {
        struct rest_request *request; /* NULL: unused */
        char queue[SQS_NAME_SIZE];
        struct sqs_deletion deletion;
    } slots[SQS_CONCURRENT_REQUESTS];
    /* Called with each finished deletion. */
    void (*on_deleted)(void *owner, const char *queue, const struct rest_request *request);
    void *owner;
};

/* Appends to a batch's receipt what sqs_receipts_delete() needs to delete up to ten elements of `Messages`. */
void sqs_receipt_add(struct buf *receipt, const struct sqs_queue *queue,
                     const struct json *const *messages, size_t count);
/* Waits only while all slots are in use. */
void sqs_receipts_delete(struct sqs_receipts *r, struct span receipt,
                         const struct source_context *context);
/* Tries to make the elements of `messages` from `first` on visible again. Otherwise their visibility timeout does it. */
void sqs_receipts_give_back(struct sqs_receipts *r, const char *queue_url,
                            const struct json *messages, size_t first);
/* Reports and frees the finished requests, and returns the number of the others. */
size_t sqs_receipts_collect(struct sqs_receipts *r);
/* Waits up to a second for the remaining requests, and cancels the rest. */
void sqs_receipts_release(struct sqs_receipts *r);
