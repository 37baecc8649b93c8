/* `nixie guard`: guard.c restarts the consumer and detects a crash loop; isolate.c runs one trial. Main thread only.
 *
 * 1. The real group moves only past records that the consumer committed in the trial topic. The server moves it past a
 *    poison record, after storing it.
 * 2. The journal is written before the trial topic is created, and before each move or verdict.
 * 3. After any error the guard moves nothing more, and returns to running the consumer normally. */
#pragma once

#include "cli/context.h"
#include "cli/guard/child.h"
#include "cli/guard/journal.h"
#include "sources/kafka/group.h"

enum { GUARD_POLL_MS = 50 };

struct guard {
    struct cli *cli;
    const char *source, *topic, *group, *journal_dir;
    char **command;
    int64_t crashes_max, verdicts_max, trial_timeout_s, grace_s;
    bool starts_at_beginning;

    bool has_progress; /* since the last backoff: an offset has moved, or a trial was completed */
    struct journal journal;
    struct child child;
    struct source_context context; /* its `error` also describes failures outside Kafka */
    struct kafka_client
        client; /* for the real group; open only while the real consumer is not running */
};

/* Runs a trial from the group's committed offset, resuming the journal's trial if it has the same records. Returns
 * false after source_fail() if the partition is on hold. */
bool guard_isolate(struct guard *g, int32_t partition);
