/* The reason why a schedule is broken. Any thread. */
#pragma once

#include "base/bytes.h"
#include "model/schedule/runs.h"

enum schedule_fault_kind {
    SCHEDULE_WORKS,
    SCHEDULE_RUN_DIED,
    SCHEDULE_RUN_FAILS,
    SCHEDULE_LACKS_ZONE,
};

/* Zeros for a schedule that works. The texts are valid until the engine's next operation. */
struct schedule_fault {
    enum schedule_fault_kind kind;
    struct span name, zone; /* the second only with SCHEDULE_LACKS_ZONE */
    int64_t since;
    uint64_t message_id;
    uint64_t cause; /* the key of that message's cause, or 0 */
};

/* Appends a clause in lower case that names the schedule. */
void schedule_fault_describe(const struct schedule_fault *fault, struct buf *out);
