/* Regroups the causes whose keys today's grouping may not produce: those that its versions 1 and 2 made from an error, and those of
 * release 0.4's trace parser (src/diagnosis/README.md#causes-of-earlier-versions).
 *
 * U1 The letters of a plain cause move as in a regroup, but only into a cause that agrees with what people have decided about theirs.
 * U2 The letters of a merge or split stay. Their new keys are merged into the old cause, so that its rules apply to later failures.
 * U3 The causes are marked as upgraded last. Until then, a restart repeats the walk, and a visit can be repeated. */
#pragma once

#include "model/triage.h"

struct engine;

struct cause_upgrade {
    unsigned lap;
    uint32_t place; /* of the last group that was considered */
    uint64_t key;   /* of the cause in progress, or 0 */
    struct letter_place before;
};

/* Looks for outdated causes, without reading a letter. Call it once, before the steps. */
void cause_upgrade_begin(struct engine *e);
/* One bounded step; true if it has more to do at once. */
bool cause_upgrade_step(struct engine *e, struct cause_upgrade *u, int64_t now);
