/* Turns `--set NAME=VALUE` options into the body of PATCH /queues/{queue}. */
#pragma once

#include "base/bytes.h"
#include "cli/options.h"
#include "cli/shared/yaml.h"

/* NAME may be a path such as backoff.kind; VALUE is read as in a policy file. Returns -1, or the exit
 * code after reporting a usage error. */
int settings_patch_build(const struct cli *cli, const struct option_list *items, struct buf *out);
/* Adds one setting to the JSON object in `patch`. False if the value is malformed. */
bool settings_patch_add(struct span path, struct span value, struct buf *patch,
                        struct yaml_error *ret_error);
