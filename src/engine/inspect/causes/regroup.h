/* Merges, splits and regrouping (src/diagnosis/README.md#regrouping). Internal to src/engine/.
 *
 * R1 A decision is a rule in the primary group of a cause. group_route applies the rules to new and to stored letters.
 * R2 A stored letter changes its group by a state record without an event, so nothing else about it changes and no death is counted.
 * R3 A cause has a regroup_task until the pass has visited all its letters. The cursor is not stored; a visit can be repeated.
 * R4 A group that receives a stored letter has a `moved_in_seq` above every earlier fence. A job that selects by group or error and has
 *    such a fence is cancelled, because its plan did not show that letter. */
#pragma once

#include "engine/inspect/causes/groups.h"

#define REGROUP_LETTER_COST (4 * COST_READ) /* its stack trace is parsed too */

/* True while a job is selecting, because it must see the causes as its plan did. */
bool regroup_must_wait(const struct engine_state *st);
/* True if the log can take the records for one more letter. */
bool regroup_has_room(struct engine *e);

/* Chooses the cause that `task` gives a dead letter. False if it stays, as it does if there is no room for a new group. */
bool regroup_choose(struct engine *e, int64_t now, const struct slot *s, enum regroup_task task,
                    struct group_choice *ret);
/* Moves the letter and its unclaimed copies there. */
void regroup_move(struct engine *e, int64_t now, const struct slot *s, struct group_choice *choice);
/* A new cause continues the work on the old one. An existing cause only fills its gaps. */
void regroup_hand_over(const struct record_group *old, bool is_new, struct record_group *image);
