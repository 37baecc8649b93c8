/* The names that Amazon SQS gives to queues and messages. Any thread. */
#pragma once

#include "base/bytes.h"

/* The queue that arn:PARTITION:sqs:REGION:ACCOUNT:NAME names; false: it names none. */
bool queue_of_arn(struct span arn, struct span *ret_name);

/* The message id in a MessageId (message_id_write in protocols/sqs/handle.h). False: Nixie did not issue it. */
bool id_of_message_uuid(struct span uuid, uint64_t *ret_id);
#define MESSAGE_UUID_SIZE 37
void message_uuid_write(int64_t created_at, uint64_t id, char ret[static MESSAGE_UUID_SIZE]);
/* True if `uuid` is the MessageId of the message with this creation time and id. */
bool message_uuid_matches(struct span uuid, int64_t created_at, uint64_t id);
