/* A success that is reported after the message was dead-lettered (src/engine/delivery/dead_letters/README.md#late-deletes). */
#pragma once

#include "model/triage.h"

struct engine;

/* Identifies one delivery of a message. */
struct late_success {
    struct span queue; /* that delivered it */
    uint64_t id;
    uint32_t lease;
    int64_t claimed_at;
};

/* Discards the dead letter, in whichever queue it is now, so that a redrive does not repeat the work. If a consumer of
 * that queue holds it, it succeeds instead. ERR_NO_MESSAGE: no dead letter of `queue` had this delivery. ERR_DISK_FULL. */
enum err engine_late_success(struct engine *e, int64_t now, const struct late_success *success,
                             struct span actor) MUST_CHECK;
