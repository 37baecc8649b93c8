/* Finds SQS queues and reads their attributes, without receiving from them. A call that returns false has
 * called source_fail(). */
#pragma once

#include "sources/sqs/client.h"

#define SQS_NAME_SIZE 256
/* GetQueueUrl has one error code for both. */
#define SQS_NOT_FOUND "does not exist, or the credentials may not access it"
#define SQS_QUEUES_MAX 200
#define SQS_STORED_BYTES_MAX (1536 * 1024) /* a message of 1 MiB with its metadata */

/* A number is -1 if it is unknown. */
struct sqs_attributes {
    int64_t messages, in_flight; /* `messages` includes those in flight and the delayed ones */
    int64_t retention_ms;
    int64_t retry_ms; /* from sending until the redrive policy moves a failing message; else 0 */
    char dead_letter_queue[SQS_NAME_SIZE]; /* of the redrive policy, or empty */
};

struct sqs_queue {
    char name[SQS_NAME_SIZE], url[768]; /* the URL is empty unless the queue was found */
    bool is_live;
    struct sqs_attributes attributes;
    /* Of the last request about the queue. The error is empty if it succeeded. */
    char error[SOURCE_TEXT_MAX];
    enum sqs_failure failure;
};

struct sqs_queues {
    struct sqs_queue items[SQS_QUEUES_MAX];
    size_t count;
    const char *unmatched; /* a name or pattern of the source that matches no queue, or NULL */
    char denied
        [SOURCE_TEXT_MAX]; /* a name or pattern that could not be looked up, and why; or empty */
};

/* Fails for a FIFO queue if the log cannot store every message whole: one that stays in SQS would block its group. `name`
 * may be a pattern. */
bool sqs_check_fifo_fits(struct source_context *context, const char *name);

/* A sentence with a leading space if the name is a queue's URL or ARN; otherwise empty. */
const char *sqs_name_hint(struct span name);

void sqs_queue_init(struct sqs_queue *q, struct span name);
/* These work on up to SQS_CONCURRENT_REQUESTS queues in one round trip, and set each queue's error. */
void sqs_queues_find(struct sqs_client *c, struct sqs_queue *queues, size_t count);
/* Skips the queues without a URL. */
void sqs_queues_describe(struct sqs_client *c, struct sqs_queue *queues, size_t count);
/* Sets the queue's error from a finished request, and returns true if it has none. */
bool sqs_queue_check(struct sqs_queue *q, const struct rest_request *r);

/* Replaces the list with the queues that match `live` or `dead`. Fails if there are none because of a denied request. */
bool sqs_queues_discover(struct sqs_client *c, struct source_context *context,
                         struct sqs_queues *list);
/* Replaces the list with the queues that match `allow`. After a failure, it has those that were found. */
bool sqs_queues_discover_allowed(struct sqs_client *c, struct source_context *context,
                                 struct sqs_queues *list);
/* The queue's index, or list->count. */
size_t sqs_queues_index(const struct sqs_queues *list, const char *name);
