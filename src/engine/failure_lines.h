/* Finds the source lines at which the messages of a cause failed, in their stored stack traces. Loop thread. */
#pragma once

#include "base/bytes.h"

#define FAILURE_LINES_SAMPLE 200

struct engine;

/* The search proceeds in steps. It examines the newest and the oldest dead letters, up to half of FAILURE_LINES_SAMPLE each. A cause
 * without letters has its newest retrying messages examined. */
struct failure_lines;

struct failure_line {
    struct span culprit; /* as in a cause, and masked */
    uint32_t line;
    uint64_t count, newest_id;
    const struct span *versions; /* of the workers, the latest first */
    size_t version_count;
};

/* `permitted` are the caller's queue patterns. */
struct failure_lines *failure_lines_new(struct engine *e, uint64_t cause, struct span permitted);
void failure_lines_free(struct failure_lines *f);

/* Uses one time budget, and never waits for the disk. True when all messages have been examined. */
bool failure_lines_step(struct failure_lines *f, struct engine *e);

/* Includes messages without a line. */
size_t failure_lines_examined(const struct failure_lines *f);
/* Call it once, after the last step. The line of the newest message comes first. The results live as long as `f`. */
size_t failure_lines_finish(struct failure_lines *f, const struct failure_line **ret);
