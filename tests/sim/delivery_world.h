/* The world of workers and incidents: one queue with `protect`, a circuit breaker, both or neither. No rule is modelled. A ledger
 * outside the engine (delivery_ledger.c) checks these promises:
 *
 * D1 A message gets at most max_deliveries deliveries, apart from those that end while the breaker is not closed. A failure under
 *    an exact limit (D11) is never exempt.
 * D2 It dies of its failures exactly when max_retries of them have counted.
 * D3 While the breaker is closed, at most free_failures_max() of its reported failures are free in one run of the server.
 * D4 No retry is delivered before its backoff, unless its failure was free and it would expire first.
 * D5 The messages of an ordered key are delivered one at a time, oldest first.
 * D6 A recovered queue reports no slowdown, suspends nothing, and delivers by priority and then oldest first.
 * D7 After an incident, every message ends within a bound, whatever the new traffic.
 * D8 A worker does not idle beside a new message: at all if it is proven healthy, and otherwise for long.
 * D9 A message ends only by a success, a purge or a declared limit, and the queue's totals agree with the ledger.
 * D10 Only an operator or the current probes close a breaker. The exception is a success before its first half-open state, which may
 *    show that one worker or key had opened it.
 * D11 A message with its own max_retries, or under a limit of 1, never fails more often than that limit. An expired lease is a failure. */
#pragma once

#include "sim/world.h"

#define DELIVERY_QUEUE span_str("jobs")
#define SECOND_MS INT64_C(1000)
#define MINUTE_MS (60 * SECOND_MS)
enum { FLEET_JOBS_MAX = 250, FLEET_MAX = 6, HOST_COUNT = 3, KEY_COUNT = 4 };

struct fleet_worker {
    char name[32];
    unsigned host, version, capacity, busy;
    uint32_t pid;     /* unique, and so also its worker_id */
    int64_t probe_at; /* engine/probe_wait.h */
    uint64_t probe_epoch;
    int64_t waiting_until; /* the end of its long poll */
    int64_t proven_at;     /* the start of its latest successful delivery */
    int64_t idle_since;    /* D8 */
};

enum job_ending { JOB_SUCCEEDS, JOB_FAILS, JOB_IS_RELEASED, JOB_CRASHES };

/* A message that has not ended. */
struct fleet_job {
    uint64_t id;
    unsigned key; /* 0 = none */
    uint8_t priority, max_retries, retry_count;
    bool has_own_limit;
    enum job_ending nature; /* its result outside an incident */
    uint32_t deliveries, limited_deliveries, failures, free_failures;
    int64_t due_at, expires_at;
    /* The latest delivery. Its worker has died if that has another pid now. */
    bool is_in_flight;
    struct fleet_worker *worker;
    uint32_t pid;
    enum job_ending result;
    int64_t began_at, ends_at, extended_at;
    uint64_t breaker_turn;
};

struct delivery_ledger {
    struct policy policy;
    bool protects;
    int64_t outage_ms;
    struct fleet_job jobs[FLEET_JOBS_MAX]; /* oldest first */
    size_t count, in_flight;
    uint64_t accepted, succeeded;
    int64_t host_failed_at[HOST_COUNT];
    bool expects_order; /* D6 */
    struct {
        enum breaker_state state;
        uint64_t opened, turn; /* `turn` numbers its states */
        uint32_t good_probes;
        bool was_half_open; /* since it was closed */
    } breaker;
};

enum ledger_cause { AFTER_TRAFFIC, AFTER_OPERATOR, AFTER_PURGE };

/* Call after each operation of the engine. It may remove jobs, and so may ledger_note_result. */
void ledger_observe(struct world *w, struct delivery_ledger *l, enum ledger_cause cause);
struct fleet_job *ledger_note_delivery(struct world *w, struct delivery_ledger *l,
                                       struct fleet_worker *worker, uint64_t id);
/* The engine has accepted the job's result. Includes ledger_observe. */
void ledger_note_result(struct world *w, struct delivery_ledger *l, struct fleet_job *job);
/* Leaves out those with an ordered key. */
int ledger_ready_new_jobs(const struct delivery_ledger *l);
/* The worker has room, and has received nothing. */
void ledger_note_idle(struct world *w, struct delivery_ledger *l, struct fleet_worker *worker);

extern const struct world_kind world_of_delivery;
