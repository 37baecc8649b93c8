/* Protects stored data from a wrong system clock (docs/operations/damaged-data.md#a-wrong-clock). The rules of engine.h apply.
 *
 * T1 A grace period starts when server time outruns the monotonic clock, when the server starts long after its last
 *    record, and when the system clock is ahead of all other nodes. It is durable.
 * T2 During a grace period, time removes nothing that is older than the period. After a restore, the same holds for
 *    the restored data until engine_clock_release. Such messages are not delivered after their TTL.
 * T3 Server time moves back by itself only during a grace period, and only as far as it jumped.
 * T4 After it has moved back, timestamps in the future are corrected in bounded steps. A restart resumes that.
 *    A hold on restored data also covers the data that arrives meanwhile.
 *
 * None of these functions fails on a full disk: the state changes at once, and is stored when there is room. */
#pragma once

#include "base/clock.h"
#include "model/triage.h"

struct engine;

#define CLOCK_JUMP_MIN_MS 10000 /* a smaller step is followed without a grace period */
#define CLOCK_SKEW_MIN_MS 30000 /* the same for a difference between nodes */
#define CLOCK_DOWNTIME_MIN_MS (60 * 60 * 1000) /* and for the time since the last record */

/* 0, the initial value, disables grace periods and ends a current one. */
void engine_clock_set_grace(struct engine *e, int64_t grace_ms);

/* Returns the server time at which an attached engine begins, and sets up `c` to continue from there. */
int64_t engine_clock_start(struct engine *e, struct steady_clock *c, int64_t system_ms,
                           int64_t monotonic_us);
/* Returns the server time, which may be earlier than the previous result (T3). Before engine_clock_start, it only
 * reads the steady clock. */
int64_t engine_clock_read(struct engine *e, struct steady_clock *c, int64_t system_ms,
                          int64_t monotonic_us);
/* Reports how far the system clock is ahead of all other nodes; 0 if it is not. A grace period lasts at least as long
 * as the difference. */
void engine_clock_compare(struct engine *e, int64_t now, int64_t lead_ms);

/* Moves server time back to the system clock, with an audit entry, and returns the new time. */
int64_t engine_clock_reset(struct engine *e, struct steady_clock *c, const struct act *act);
/* Ends the grace period and the holds after a restore, with an audit entry. */
void engine_clock_release(struct engine *e, int64_t now, const struct act *act);

/* Takes a bounded step in the search that sets `expires_data`. Call it about once a second. */
void engine_clock_search_expiring(struct engine *e);

struct clock_status {
    int64_t grace_since, grace_until; /* 0 = there is no grace period */
    int64_t jump_ms;
    bool
        expires_data; /* the jump has expired a message, a dead letter or a snapshot, which the period holds */
    bool is_disputed;    /* by the other nodes */
    bool is_restored;    /* retention is held after a restore */
    bool holds_outbound; /* and so are sources and webhooks, unless it replaced the server's data */
    bool is_correcting;  /* T4 */
};
struct clock_status engine_clock_status(const struct engine *e);
/* What `jump_ms` measures, as a noun phrase for messages. */
const char *clock_status_cause(const struct clock_status *status);

/* True while a restored or salvaged server must not run its sources and webhooks. */
bool engine_holds_outbound(const struct engine *e);
/* True if time may not remove something that was created at `created_at` (T2). */
bool engine_retention_is_held(const struct engine *e, int64_t created_at);
