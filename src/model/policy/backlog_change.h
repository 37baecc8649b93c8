/* A policy change that also applies to the messages already in a queue (engine/backlog.h). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* The new values. They are stored with the queue until its policy has them. */
struct backlog_change {
    bool is_pending;
    uint8_t max_retries;
    int64_t ttl_ms;
    /* The policy was replaced meanwhile. Messages have either the values above or these earlier ones, and all
 * of them get the current policy's. */
    bool is_superseded;
    uint8_t old_max_retries;
    int64_t old_ttl_ms;
};

/* The progress of one pass over the queue. Zeroed before the first step. */
struct backlog_update {
    bool is_done;
    uint64_t passed; /* the arrival of the last updated message */
    /* The queue at the previous step: */
    int64_t ttl_ms;
    uint64_t accepted;
};
