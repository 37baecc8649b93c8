/* Resends dead letters by id, for nixie replay and nixie redrive. One thread. */
#pragma once

#include "cli/context.h"

struct replay_options {
    const char *topic, *reason;
    bool is_forced, clears_deaths, is_dry_run;
    bool is_not_waiting; /* for the confirmation of another broker */
};

/* `args` is the queue, followed by ids. Returns the exit code. */
int replay_ids(struct cli *cli, char **args, const struct replay_options *replay);
