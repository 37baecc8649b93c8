/* Changes to a node's data directory that need a closed log. The replica decides on one (replica.h), and it is applied
 * before the node restarts. If a crash comes first, the next start reaches the same decision. */
#pragma once

#include "log/log_tail.h"

enum repair_kind {
    REPAIR_NONE,
    REPAIR_RESCAN,     /* invalidate the checkpoint's offsets */
    REPAIR_CUT_TAIL,   /* copy the log after `position` into a file, then cut it there */
    REPAIR_MOVE_ASIDE, /* move the whole log into a subdirectory */
    REPAIR_DROP,       /* remove the segments before `position`, which the leader has compacted */
};

struct repair {
    enum repair_kind kind;
    uint64_t position;
};

/* Logs its action. `id` makes the names of new files unique. Returns 0 or -errno. */
int repair_apply(const struct repair *repair, const struct log_config *config, uint32_t id);
/* Opening a log cuts it at the first invalid frame after the checkpoint. If that frame, at `position`, is damaged
 * rather than torn, this saves it and the later frames. Returns 0 or -errno. */
int repair_save_damaged(const struct log_config *config, uint64_t position, uint32_t id);
