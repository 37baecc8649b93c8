/* Warns of the stored messages that a policy change removes, on standard error. One thread. */
#pragma once

#include "cli/remote.h"

/* Reports the removals in the reply to a dry run. Returns true if there are any. */
bool removals_report(const struct cli *cli, const struct json *reply);

/* These make a dry run on a connection of their own, and report it likewise. A refusal is left for the change itself to report.
 * `change` has the path and body of a PUT or PATCH of a queue. */
bool removals_preview_queue(const struct remote *change, const char *method);
/* `change` has the path and body of a POST /definitions. */
bool removals_preview_definitions(const struct remote *change);
/* `policy` is a pattern policy as in POST /definitions. */
bool removals_preview_pattern(const struct cli *cli, struct span policy);

/* Asks on a terminal, unless `is_sure`; a script is refused. Returns -1 to proceed, or the exit code. */
int removals_confirm(const struct cli *cli, bool is_sure);
