/* Queues as the AWS CLI prints their attributes: `aws sqs get-queue-attributes --attribute-names All`, in JSON or YAML,
 * once or one after another as a loop of a shell writes them. Bytes in, queues out. One thread. */
#pragma once

#include "base/json.h"

struct sqs_queue {
    struct span name, arn;
    const struct json *attributes;
    struct span target; /* the dead-letter queue that its RedrivePolicy names; empty: none */
};

struct sqs_export {
    struct sqs_queue *queues;
    size_t count, room;
    struct json **trees; /* where the texts lie */
    size_t tree_count, tree_room;
};

struct sqs_export_error {
    unsigned line; /* from 1; 0: it is about the whole text */
    char text[200];
};

/* Adds the queues of a text, which may go away. False and *ret_error when it is no such output, or less than that. */
bool sqs_export_read(struct sqs_export *e, struct span text, struct sqs_export_error *ret_error);
void sqs_export_release(struct sqs_export *e);
