/* What nixie apply does to paused schedules. One thread. */
#pragma once

#include "cli/policy/policy_file.h"

/* Notes each schedule that stays paused although the entry does not pause it. `present` is the stored policy, or NULL. Sets
 * e->keeps_stored_pauses. Returns -1, or the exit code after an error message. */
int schedule_pauses_check(const struct cli *cli, struct policy_entry *e, const struct json *present,
                          bool keeps_omitted);
