/* Finds and counts the SQS queues of a source, without receiving from them. A call that returns false has
 * called source_fail(). */
#pragma once

#include "sources/sqs/client.h"

#define SQS_QUEUES_MAX 200
#define SQS_STORED_BYTES_MAX (1536 * 1024) /* a message of 1 MiB with its metadata */

struct sqs_queue {
    char name[256], url[768];
    bool is_live;
    bool has_redrive_policy; /* known once it is counted */
    int64_t messages;        /* visible, in flight and delayed; -1: unknown */
};

struct sqs_queues {
    struct sqs_queue items[SQS_QUEUES_MAX];
    size_t count;
    const char *unmatched; /* a name or pattern of the source that matches no queue, or NULL */
};

/* Fails for a FIFO queue if the log cannot store every message whole: one that stays in SQS would block its group. `name`
 * may be a pattern. */
bool sqs_check_fifo_fits(struct source_context *context, const char *name);
/* If the queue does not exist, succeeds with an empty URL. */
bool sqs_queue_find(struct sqs_client *c, struct span name, struct sqs_queue *ret);
/* Leaves the count unknown if SQS rejects the request. */
bool sqs_queue_count(struct sqs_client *c, struct sqs_queue *q);
/* Replaces the list with the queues that match `live` or `dead`. */
bool sqs_queues_discover(struct sqs_client *c, struct source_context *context,
                         struct sqs_queues *list);
/* The queue's index, or list->count. */
size_t sqs_queues_index(const struct sqs_queues *list, const char *name);
