/* The masked values (***) in a policy file. One thread. */
#pragma once

#include "cli/policy/policy_file.h"

/* A mask keeps a stored secret, so it needs one. `present` is the stored policy, or NULL for a new queue. Reports errors, and returns
 * their number. */
size_t masked_values_check(const struct cli *cli, const struct policy_file *f,
                           const struct policy_entry *e, const struct json *present);

/* A reader sees a push URL that no policy may contain. This puts a valid one into the queue's view, so that a plan can merge it. */
void masked_push_url_replace(struct json **queue);
