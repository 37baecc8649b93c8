/* Commands that an error or a page suggests, written so that they can be pasted into a shell. One thread. */
#pragma once

#include "base/bytes.h"
#include "cli/context.h"

/* Appends a space, `flag` and the value, in quotes if a shell needs them. */
void command_add_argument(struct buf *out, const char *flag, struct span value);
/* Appends the options that selected the server, but not --token, whose value must not be printed. */
void command_add_server_options(struct buf *out, const struct cli *cli);
/* Appends a queue, further arguments, options and the server's options, in an order that suits any name. `arguments` and `options` are
 * empty, or begin with a space. */
void command_add_queue(struct buf *out, const struct cli *cli, struct span queue,
                       struct span arguments, const char *options);

/* Prints a note with the command that creates the queue. */
void command_suggest_creating(const struct cli *cli, const char *queue);
