/* Turns `--set NAME=VALUE` options into the body of PATCH /queues/{queue}. */
#pragma once

#include "base/bytes.h"
#include "cli/options.h"

/* NAME may be a path such as backoff.kind; VALUE is read as in a policy file. Returns -1, or the exit
 * code after reporting a usage error. */
int settings_patch_build(const struct cli *cli, const struct option_list *items, struct buf *out);
