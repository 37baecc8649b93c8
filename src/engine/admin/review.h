/* A pass over the whole state, in bounded steps, after a hold has ended or server time has moved back. It sets the
 * timers again, and corrects the timestamps that lie in the future. Internal to src/engine/. */
#pragma once

#include "log/record.h"

#include <stdbool.h>
#include <stdint.h>

struct engine;

struct time_review {
    unsigned phase; /* from 1; 0 = no pass is in progress */
    uint32_t index;
    bool lacked_space; /* a correction was skipped, so the pass is repeated */
    int64_t resume_at;
    struct record_group recount; /* the number of a cause, and the deaths of its letters so far */
    struct letter_place counted; /* the last of those letters */
};

/* The part of clock_guard.h that is not durable. */
struct clock_guard {
    int64_t grace_ms;
    int64_t heartbeat_at; /* 0 = engine_clock_start was not called */
    int64_t start_gap_ms; /* from the last record to engine_clock_start */
    int64_t lead_ms;      /* of the system clock over all other nodes */
    bool is_disputed;     /* the system clock is ahead of all other nodes */
    bool is_unsaved;      /* the log had no room for the current clock state */
    struct time_review review;
    struct expiry_search {
        int64_t grace_since, deadline; /* what it searches for */
        uint32_t index;                /* of the next message and queue */
        bool is_found;
    } search;
};

void review_begin(struct engine *e);
/* For a start: recovery brings back the idempotency keys of removed messages, with their uncorrected times. */
void review_begin_at_keys(struct engine *e);
/* Returns when to call it again; TIME_NEVER when the pass is complete. */
int64_t review_step(struct engine *e, int64_t now);
