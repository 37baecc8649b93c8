/* Assigns a source to letters that were moved in a record format without one: by release 0.2, or
 * while a node of that release was in the cluster. cause_upgrade.h follows, because a key depends on the source.
 *
 * Each group without a source is surveyed. If all its letters came from one queue, the group gets that
 * source and keeps its key and notes. Otherwise a second pass moves each letter to its source's cause.
 * Progress is not stored: the walk repeats after a restart and skips the groups that are done. */
#pragma once

#include "base/limits.h"
#include "engine/admin/cause_upgrade.h"
#include "model/triage.h"

struct source_upgrade {
    uint32_t place, number; /* of the current group */
    struct letter_place after;
    uint64_t expected, seen; /* letters at the start of the survey; surveyed */
    bool is_splitting, is_done;
    size_t source_bytes;
    uint8_t source[LIMIT_QUEUE_NAME];
};

struct letter_upgrade {
    bool has_begun;
    struct source_upgrade sources;
    struct cause_upgrade causes;
};
