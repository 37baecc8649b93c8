/* Rewrites damaged ranges of a log from a copy of it, such as a backup (src/backup/README.md#repair). The log
 * may be open in this or another process. One thread.
 *
 * P1 Only whole frames and segment headers are written, after all their checksums were verified, and only inside a
 *    damaged range.
 * P2 Checksums do not tell whose frame it is. So the copy must also have a witness: a data frame, at or after the damage,
 *    that both logs share. Logs that have diverged share no later frame. Marks and segment headers need no witness.
 * P3 A file is locked while it is written. The log does not reuse a locked file for another segment.
 * P4 A write is synced before it is reported. */
#pragma once

#include "log/scrub.h"

struct log_repair;

/* Borrows both pointers. `is_trusted`: the copy is known to be of this log, and needs no witness if it ends first. */
struct log_repair *log_repair_new(const struct log_config *files, const struct log_ranges *damage,
                                  bool is_trusted);

/* The position of the next byte that is needed; UINT64_MAX if none is. It only grows. */
uint64_t log_repair_position(const struct log_repair *r);
/* Passes bytes of one segment of the copy, in log order. They may be damaged, leave gaps, or not be needed. */
void log_repair_add(struct log_repair *r, uint64_t position, struct span bytes);

struct log_repair_result {
    struct log_ranges written; /* the caller releases it */
    bool has_diverged;         /* the copy contradicts intact frames of the log */
    int error;                 /* -errno of a write that failed */
};
/* Call at the end of the copy. Frees `r`. */
struct log_repair_result log_repair_finish(struct log_repair *r);
