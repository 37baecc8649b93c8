/* Corrects `source add` for a PostgreSQL URL that was copied from a hosting provider. */
#pragma once

#include "cli/options.h"

struct cli;

struct outbox_command {
    const char *name, *url, *table; /* table may be NULL */
    const struct option_list *allow, *options;
    bool replaces, is_dry_run;
};

/* Prints the corrected command if the URL has a password or an unsupported parameter. It never prints the password. */
void source_url_advise(const struct cli *cli, const struct outbox_command *command);
