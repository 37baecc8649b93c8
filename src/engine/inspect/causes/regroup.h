/* Merges, splits and regrouping (docs/design/causes.md#regrouping). Internal to src/engine/.
 *
 * R1 A decision is a rule in the primary group of a cause. group_route applies the rules to new and to stored letters.
 * R2 A stored letter changes its group by a state record without an event, so nothing else about it changes and no death is counted.
 * R3 A cause has a regroup_task until the pass has visited all its letters. The cursor is not stored; a visit can be repeated.
 * R4 A group that receives a stored letter has a `moved_in_seq` above every earlier fence. A job that selects by group or error and has
 *    such a fence is cancelled, because its plan did not show that letter. */
#pragma once

#include "engine/store/context.h"

/* -- rules (group_rules.c) --------------------------------------------------------------------- */

/* True if the group holds something from a person that its next letter would not restore. */
bool group_must_stay(const struct engine_state *st, const struct group *g);
bool queue_has_splits(const struct engine *e, const struct queue *q);

/* The cause that the rules lead to. */
struct group_route {
    uint64_t key;
    const struct group *model; /* its primary group; for a new part, that of the split cause */
    struct span title;         /* in e->title for a new part */
    bool is_mixed;             /* its letters may differ in class and reason */
};
/* False if the rules leave the message in the cause `key`, or there is no such cause. */
bool group_route(struct engine *e, uint64_t key, struct group_subject subject,
                 struct group_route *ret);

/* Applies the mute, merge and split of a change that has no refusal to `image`, the primary group's. Returns the bytes that
 * group_rules_append needs. */
size_t group_rules_plan(struct engine *e, const struct group_change *change,
                        struct record_group *image);
/* Updates the other causes that the change concerns, in an open frame, before `image` is appended. */
void group_rules_append(struct engine *e, const struct group_change *change, uint64_t key);

/* -- choosing (groups.c) ----------------------------------------------------------------------- */

/* Chooses the group of `q` for a route. False if it is missing and there is no room for it. */
bool group_choose_routed(struct engine *e, int64_t now, const struct queue *q,
                         const struct group_route *route, struct span worker_version, bool stays,
                         struct group_choice *ret);
/* Chooses the group of `to` that has the cause of `from`. False as above. */
bool group_choose_like(struct engine *e, int64_t now, const struct queue *to,
                       const struct group *from, struct span worker_version,
                       struct group_choice *ret);

/* -- moving (regroup.c) ------------------------------------------------------------------------ */

/* Moves a dead letter and its unclaimed copies to the cause that `task` gives it. It stays if there is no room for a new group. The
 * caller has checked that the log has REGROUP_ROOM. */
void letter_regroup(struct engine *e, int64_t now, const struct slot *s, enum regroup_task task);
#define REGROUP_ROOM (4 * LOG_DEATH_ROOM)
