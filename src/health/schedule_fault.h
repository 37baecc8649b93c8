/* The reason why a schedule is broken. Any thread. */
#pragma once

#include "base/bytes.h"
#include "model/schedule/runs.h"

enum schedule_fault_kind {
    SCHEDULE_WORKS,
    SCHEDULE_RUN_DIED,
    SCHEDULE_RUN_FAILS,
    SCHEDULE_LACKS_ZONE,
    SCHEDULE_OVERDUE, /* no run has succeeded within `finish_seconds` of a due time */
};

/* Zeros for a schedule that works. The texts are valid until the engine's next operation. */
struct schedule_fault {
    enum schedule_fault_kind kind;
    struct span name, zone; /* the second only with SCHEDULE_LACKS_ZONE */
    int64_t since;
    uint64_t message_id;
    uint64_t cause; /* the key of that message's cause, or 0 */
    /* Of SCHEDULE_OVERDUE, whose message is 0 if the run was refused: */
    int64_t finish_ms, overdue_ms; /* the second counts from the due time */
    bool is_late_message;          /* which the queue's lateness includes */
};

uint64_t schedule_name_hash(struct span name);
/* Appends a clause in lower case that names the schedule. */
void schedule_fault_describe(const struct schedule_fault *fault, struct buf *out);
