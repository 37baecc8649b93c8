/* The rules of causes: how they are set, and where they send a letter. */
#pragma once

#include "engine/letters.h"
#include "engine/store/context.h"

/* The message whose fields a split reads: a stored one, or a new one. Without either, no split applies. */
struct group_subject {
    const struct slot *slot;
    const struct message_view *view;
    int64_t died_at; /* 0 = unknown */
};

/* True if the group holds something from a person that its next letter would not restore. */
bool group_must_stay(const struct engine_state *st, const struct group *g);
bool queue_has_splits(const struct engine *e, const struct queue *q);

/* True if an earlier version of the grouping made the key of this primary group, and engine/admin/cause_upgrade.h has yet to deal
 * with it. The image of a merge target does not show whether its key came from a fingerprint. */
bool group_is_outdated(const struct record_group *image);
/* Makes that false. */
void group_set_upgraded(struct record_group *r);
/* True if a person has merged or split the cause, or merged another one into it. */
bool group_has_routes(const struct record_group *image);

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
