/* The decisions of people about a cause group (docs/guides/causes.md). Plain data; any thread. */
#pragma once

#include "base/bytes.h"

/* What the regrouping pass has yet to do with the letters of a cause. Stored by number. */
enum regroup_task {
    REGROUP_NONE = 0,
    REGROUP_FOLLOW = 1,    /* apply the merges and splits */
    REGROUP_RECOMPUTE = 2, /* first derive each letter's cause from its failure again */
};

#define GROUP_SUCCESSORS_MAX 8
#define SPLIT_BY_KEY "key"

/* Only the primary group of a cause has rules. Causes are named by key; 0 = none. */
struct group_rules {
    bool is_muted, is_merge_target;
    bool is_retired; /* an earlier version of the grouping made its key */
    enum regroup_task task;
    uint64_t merged_into, split_from;
    struct span split_by; /* SPLIT_BY_KEY, or a path */
    uint8_t successor_count;
    uint64_t successors[GROUP_SUCCESSORS_MAX]; /* received letters of this cause */
};
