/* Makes a resent message, or the kept copy of one, a dead letter again, with the cause and error of its last death. That counts as no
 * new death. Internal to src/engine/. */
#pragma once

#include "engine/inspect/causes/groups.h"
#include "engine/store/transition.h"

/* Its texts are in e->cause. */
struct last_death {
    struct record_event failure; /* EVENT_NONE if none is left */
    enum reason reason;
    int64_t at;
};
struct last_death last_death_of(struct engine *e, const struct slot *s);

struct recall_plan {
    struct group_choice choice;
    struct record_history error; /* written if `is_error` */
    struct record_state change;
    size_t bytes;
};
/* For a kept copy. The second function needs an open frame with `bytes`. */
void recall_plan(struct engine *e, const struct slot *s, int64_t now, struct span actor,
                 struct recall_plan *ret);
void recall_append(struct engine *e, struct recall_plan *p);

/* For a resent or unsent letter, in a frame of its own. The letter gets its redrive back, and the texts go into its history.
 * ERR_DISK_FULL. */
enum err letter_withdraw(struct engine *e, const struct slot *s, int64_t now, enum trigger trigger,
                         struct span error_class, struct span error) MUST_CHECK;

/* True if the message can be withdrawn or recalled without waiting for the disk. */
bool last_death_prefetch(struct engine *e, const struct slot *s);
