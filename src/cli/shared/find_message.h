/* Finds a message by the id that its sender logged. One thread. */
#pragma once

#include "cli/remote.h"

/* Searches `queue` and the messages that moved out of it, or all queues if it is NULL, for a
 * message_id property or an SQS MessageId. Returns -1 and the id of the newest match, and names any
 * other matches on standard error. Otherwise reports the error and returns the exit code. */
int find_by_message_id(struct remote *r, const char *queue, const char *message_id,
                       int64_t *ret_id);
