/* Commands that an error suggests, written so that they can be pasted into a shell. One thread. */
#pragma once

#include "base/bytes.h"
#include "cli/context.h"

/* Appends a space, `flag` and the value, in quotes if a shell needs them. */
void command_add_argument(struct buf *out, const char *flag, struct span value);
/* Appends the options that selected the server, but not --token, whose value must not be printed. */
void command_add_server_options(struct buf *out, const struct cli *cli);

/* Prints a note with the command that creates the queue. */
void command_suggest_creating(const struct cli *cli, const char *queue);
