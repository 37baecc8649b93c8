/* Merges, splits and regrouping (src/diagnosis/README.md#regrouping). Internal to src/engine/.
 *
 * R1 A decision is a rule in the primary group of a cause. group_route applies the rules to new and to stored letters.
 * R2 A stored letter changes its group by a state record without an event, so nothing else about it changes and no death is counted.
 * R3 A cause has a regroup_task until the pass has visited all its letters. The cursor is not stored; a visit can be repeated.
 * R4 A group that receives a stored letter has a `moved_in_seq` above every earlier fence. A job that selects by group or error and has
 *    such a fence is cancelled, because its plan did not show that letter. */
#pragma once

#include "engine/store/append.h"

/* Moves a dead letter and its unclaimed copies to the cause that `task` gives it. It stays if there is no room for a new group. The
 * caller has checked that the log has REGROUP_ROOM. */
void letter_regroup(struct engine *e, int64_t now, const struct slot *s, enum regroup_task task);
#define REGROUP_ROOM (4 * LOG_DEATH_ROOM)
