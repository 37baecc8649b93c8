/* The dead-letter targets of a policy file in a dry run. The server judges each queue against the stored policies, whereas the real run
 * would already have changed some of them. One thread. */
#pragma once

#include "cli/policy/policy_file.h"
#include "cli/remote.h"

/* True if the real run would accept `e` after the file's accepted entries. `dry_run` has the server's reply for `e`. If the target is the
 * reason for a refusal, sets *ret_conflict. Otherwise that reply has the reason. */
bool planned_targets_accept(const struct remote *dry_run, const struct policy_file *file,
                            const struct policy_entry *e, enum err *ret_conflict);
