/* What nixie apply does to paused schedules. One thread. */
#pragma once

#include "cli/policy/policy_file.h"

/* Notes each schedule that stays paused although the entry does not pause it. `present` is the stored policy, or NULL.
 * Returns -1, or the exit code after an error message. */
int schedule_pauses_check(const struct cli *cli, const struct policy_entry *e,
                          const struct json *present);
