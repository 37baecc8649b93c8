/* The guard's durable state: one JSON file that is replaced atomically, in a locked directory.
 *
 * Records are named by a hash of their group, position and content. An entry therefore has no effect
 * after the topic was recreated, or if the directory is reused for another group. */
#pragma once

#include "base/bytes.h"
#include "cli/guard/trial.h"

enum { JOURNAL_VERDICTS_MAX = 1000 };

/* All numbers are non-negative. */
struct journal_state {
    int64_t trial; /* names the trial topic, which may exist; 0: none */
    int64_t partition;
    int64_t suspect, rounds;
    int64_t cleared[TRIAL_RECORDS_MAX]; /* processed, but maybe not committed for the real group */
    size_t cleared_count;
    int64_t verdicts_ms[JOURNAL_VERDICTS_MAX]; /* when recent records were found to be poison */
    size_t verdict_count;
};

struct journal {
    int directory;
    struct journal_state state;
};

bool journal_decode(struct span text, struct journal_state *state);
void journal_encode(const struct journal_state *state, struct buf *out);

/* These return NULL, or the reason for the failure. Call journal_close in either case. */
const char *journal_open(struct journal *j, const char *directory);
const char *journal_save(const struct journal *j);
void journal_close(struct journal *j);

/* Forgets the verdicts that are more than an hour old, and counts the others. */
size_t journal_recent_verdicts(struct journal_state *state, int64_t now_ms);
