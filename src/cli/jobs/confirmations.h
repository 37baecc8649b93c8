/* Waits until a broker has confirmed the letters that a replay or an edit sends to it. One thread. */
#pragma once

#include "cli/remote.h"

/* Appends the id of the message, as a uint64_t, if its broker has yet to confirm it. */
void confirmations_add(struct buf *ids, const struct json *message);
/* Returns CLI_DONE if all were sent. Otherwise it says why, and returns the exit code. It gives up when no letter has been
 * sent for the command's timeout. */
int confirmations_await(struct remote *r, const char *queue, struct span ids);
