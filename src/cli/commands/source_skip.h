/* The actions of `nixie source` for a stuck consumer group. Both return the exit code. */
#pragma once

#include "cli/remote.h"

/* A number that is not set is OPTION_NOT_GIVEN. */
struct skip_options {
    const char *group, *topic, *reason;
    int64_t partition, offset, count;
    bool is_dry_run, is_sure;
};

int source_stalls_run(struct remote *r, const char *name);
int source_skip_run(struct remote *r, const char *name, const struct skip_options *options);
