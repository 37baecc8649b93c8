/* Chooses the cause group of a death. */
#pragma once

#include "engine/inspect/causes/group_rules.h"
#include "engine/store/context.h"

/* Where a death belongs: decided before the frame begins, appended first in it. `stays`: the letter
 * remains in its cause, which is reopened if it was resolved. `q` stores the letter, and
 * facts->queue owns it. */
struct group_choice {
    uint32_t group;     /* number */
    uint8_t version;    /* place in its table, VERSION_NONE */
    uint32_t forgotten; /* number of a group that makes way, 0 = none */
    bool is_written;    /* image has to be appended */
    struct record_group image;
    size_t bytes;
};

void group_choose(struct engine *e, int64_t now, const struct queue *q,
                  const struct failure_facts *facts, struct span worker_version, bool stays,
                  struct group_choice *ret);

/* group_choose for a known message. Invalidates the results of engine_decode and engine_mask. */
void group_choose_for(struct engine *e, int64_t now, const struct queue *q,
                      const struct failure_facts *facts, struct group_subject subject,
                      struct span worker_version, bool stays, struct group_choice *ret);
/* For a dead letter that reaches `to` after its death: puts `m` into the group there that has the cause of `l`, in an open
 * frame. The failure report may have been shortened or dropped since. */
void group_append_inherited(struct engine *e, int64_t now, const struct queue *to,
                            const struct letter *l, struct message_image *m);
void group_append(struct engine *e, const struct group_choice *choice);

static inline bool group_is_permitted(const struct engine_state *st, const struct group *g,
                                      struct span patterns) {
    const struct queue *q = queue_at(st, g->queue);
    return queue_patterns_match(patterns, span_of(q->name, q->name_bytes)) ||
           queue_patterns_match(patterns, group_owner(st, g));
}

/* Chooses the group of `q` for a route. False if it is missing and there is no room for it. */
bool group_choose_routed(struct engine *e, int64_t now, const struct queue *q,
                         const struct group_route *route, struct span worker_version, bool stays,
                         struct group_choice *ret);
/* Chooses the group of `to` that has the cause of `from`. False as above. */
bool group_choose_like(struct engine *e, int64_t now, const struct queue *to,
                       const struct group *from, struct span worker_version,
                       struct group_choice *ret);

/* How long alerts wait for the errors of a placeholder cause. Tracing SDKs export every five seconds. */
#define PLACEHOLDER_GRACE_MS 15000
/* True if it is such a cause, and a worker of this server reports errors. */
bool group_awaits_errors(const struct engine *e, const struct group *g);

/* Also drops the duration of an acknowledgement. */
void group_set_state(struct record_group *image, enum group_state state, int64_t now);
