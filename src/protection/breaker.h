/* The rules of a queue's circuit breaker. Its state is durable, so the owner records each change and then calls breaker_follow. Pure
 * functions.
 *
 * B1 It ignores a delivery that began before its current state. It ignores a failed retry or resent letter if another message has
 *    succeeded since its first failure, and either that success is recent or a new message can be the next probe. The retries of an
 *    ordered key always count.
 * B2 One worker or key does not open it while the others succeed. While this or B1 keeps it closed although the failures reach its
 *    share, the protection stands in for it.
 * B3 If it reopens without a success after its probes, the oldest messages are bad, and the newest of a long backlog go first.
 * B4 A webhook's default breaker opens only if no call succeeds, and has no stand-in.
 *
 * See src/protection/README.md#circuit-breaker. */
#pragma once

#include "model/policy/effective_policy.h"
#include "protection/delivery_end.h"
#include "protection/gate.h"
#include "protection/window.h"

#define BREAKER_RUNS 32

/* The latest outcomes by worker or key. Equal consecutive ones share an entry, so a fast failure cannot displace the others. */
struct outcome_runs {
    struct outcome_run {
        uint32_t scope, count;
        bool is_success;
        int64_t at;
    } items[BREAKER_RUNS];
    unsigned last;
};

struct breaker {
    struct gate gate;
    int64_t succeeded_at,
        proven_at;           /* the latest end and the latest start of a successful attempt */
    int64_t stands_in_until; /* B2 */
    bool is_front_failing;   /* B3 */
    bool wants_new_probe;    /* the last failed probe was a retry */
    /* Since it last closed: */
    struct breaker_evidence {
        struct sliding_window outcomes;     /* that can open it */
        struct sliding_window all_outcomes; /* with the retries that it ignores */
        struct outcome_runs by_worker, by_key;
        uint64_t failures_in_row, new_failures_in_row;
        int64_t tripped_at; /* when these outcomes opened it */
    } seen;
};

struct breaker_facts {
    const struct effective_policy *policy;
    uint64_t ready; /* messages */
    bool has_new;   /* one of them has never been delivered */
};

/* Does nothing if the breaker is in that state since then. */
void breaker_follow(struct breaker *b, enum breaker_state state, int64_t changed_at);
/* How many messages may be delivered. */
size_t breaker_room(const struct breaker *b, const struct breaker_policy *p, uint64_t in_flight,
                    size_t wanted);

enum breaker_change { BREAKER_STAYS, BREAKER_OPENS, BREAKER_CLOSES };
enum breaker_change breaker_note_end(struct breaker *b, const struct breaker_facts *f,
                                     const struct delivery_end *end);

/* B3 */
bool breaker_prefers_newest(const struct breaker *b, const struct breaker_policy *p, int64_t now);
