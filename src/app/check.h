/* Reading a whole log and saying what is in it: for `nixie log check` and `nixie restore`. */
#pragma once

#include "log/log.h"

struct engine;

struct checked {
    const char *command, *path; /* for what is said on standard error */
    const struct log_io *io;
    void *io_ctx;
};

/* Verifies every byte, and that nothing was lost in any queue; changes nothing. 0 when all is well, else 1. */
int check_log(const struct checked *c);

enum check_result {
    CHECK_INTACT,
    CHECK_DATA_DAMAGED, /* a server starts on it, and sets the affected messages aside */
    CHECK_UNUSABLE,
};

/* Prints the result of reading a log into `e`. If `damage` is NULL, it also checks and prints the
 * totals of each queue. */
enum check_result check_report(struct engine *e, const struct log_findings *f, int64_t elapsed_us,
                               const char *damage);
