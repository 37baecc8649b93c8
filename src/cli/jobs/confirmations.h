/* Waits until a broker has confirmed the letters that a replay or an edit sends to it. One thread. */
#pragma once

#include "cli/remote.h"

/* Appends the message in the reply to the list, if its broker has yet to confirm it. */
void confirmations_add(struct buf *list, const struct remote *r);
/* Returns CLI_DONE if all were sent. Otherwise it says why, and returns the exit code. It gives up when no letter has been
 * sent for the command's timeout. */
int confirmations_await(struct remote *r, const char *queue, struct span list);
