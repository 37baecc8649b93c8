/* Converts between SQS messages and source records, by the same attribute mapping as the SQS front end.
 * Pure; any thread. */
#pragma once

#include "sources/connector.h"

struct sqs_message {
    struct source_record record; /* borrows from the members below and from the arguments */
    struct json *headers;
    struct buf table, envelope, raw;
};

/* Reads an element of ReceiveMessage's `Messages`. An unreadable one becomes a dead letter with the
 * element as its payload. */
void sqs_message_init(struct sqs_message *m, const struct json *element, const char *queue,
                      bool is_live);
void sqs_message_release(struct sqs_message *m);
bool sqs_name_is_fifo(struct span queue);
/* The reason why SQS cannot carry this record, or NULL. */
const char *sqs_message_refusal(const struct source_record *record);
struct span sqs_message_group(const struct source_record *record); /* empty: none */
/* The group in a FIFO queue of the letters that have none. */
const char *sqs_default_group(const struct source_config *config);
/* Writes the members of a SendMessageBatch entry, for a record without a refusal. The redrive mark needs
 * `wants_mark` and a free attribute. */
void sqs_message_write(const struct source_delivery *d, bool wants_mark, struct json_writer *w);
