/* Decides which worker gets a *suspect*: a message that nears a limit after a crash or a timeout, and which the engine therefore
 * delivers in a claim of its own. processes.h defines known processes and scopes. Not durable. Loop thread.
 *
 * I1 A scope has one suspect in flight at a time, unless that one has run for APART_MS or, after a timeout, for the time limit.
 *    Its claims skip the other suspects.
 * I2 A known process waits for a suspect: it gets nothing until it is idle, and nothing beside the suspect. No other worker does.
 * I3 At most one process waits for the suspects of a queue. Meanwhile, the queue's other claims skip them.
 * I4 A process waits only within one window of WAIT_MS in each WAIT_PERIOD_MS.
 * I5 The suspects of a queue are *cleared*, and exempt from I1 to I3, once SURVIVORS of them in a row have not been lost,
 *    or two have run for WAIT_MS.
 * I6 If suspects of one scope are lost together, the limit of I1 or I5 was too low. They do not count against max_retries, and both
 *    limits of the queue double. After DOUBLINGS_MAX times the attempts count, so that poison always dies.
 * I7 A named worker is presumed dead when a lease expires. Other clients also let leases expire to report failures, so their
 *    connection must have closed.
 * I8 The connections of a dead process close one by one. After one has closed with messages in flight, those of its scope that were
 *    open at that time get no suspect for CLOSING_MS.
 * I9 Nothing can spare the last delivery that a delivery limit allows. For LAST_APART_MS after its crash, or after the loss of another
 *    suspect of its queue, it is therefore the only suspect in flight in its scope, whatever I1, I5 and I10 would allow. If the queue has
 *    had poison, a known process meanwhile gets the message only within a window of I4. A worker that fails by silence (I7) ends this rule.
 * I10 The suspects of a crash are also cleared once workers have taken them for BATCH_APART_MS without a loss. I6 doubles that time only
 *    in a queue without a delivery limit. After poison, a known process first uses the window of I4 that I9 has made it wait for.
 * I11 A consumer that has requeued a batch has harmed no other. For those suspects, only the consumer must be idle, and its process waits
 *    only in that queue.
 *
 * See src/engine/delivery/README.md#isolation-per-worker. */
#pragma once

#include "engine/messages.h"
#include "engine/probe_wait.h"
#include "service/workers.h"

struct isolation;
struct service;
struct unread_streams;

/* Takes over engine_follow_claims, and passes the events on to the service's workers. */
struct isolation *isolation_new(struct service *s, const struct unread_streams *unread);
void isolation_free(struct isolation *all);

struct claimant {
    struct worker_origin origin;
    bool keeps_order; /* it stops at a suspect instead of skipping it */
};

/* engine_claim under the rules above. `claim->holder` is a worker's number. *ret_is_held_back is always set: true if the claim is
 * empty because of these rules, or of the queue's protection. */
enum err isolation_claim(struct isolation *all, const struct claimant *claimant, struct span queue,
                         const struct claim *claim, uint64_t *ret_ids, size_t *ret_n,
                         bool *ret_is_held_back) MUST_CHECK;
/* engine_probe_wait_until for the same claim. */
int64_t isolation_wait_until(const struct isolation *all, const struct claimant *claimant,
                             struct queue *q, const struct claim *claim);

/* Registers a consumer that may stay idle without a claim (I8). */
void isolation_note_consumer(struct isolation *all, struct worker_origin origin, uint32_t worker);
void isolation_note_disconnect(struct isolation *all, struct span peer);
/* Gives the HTTP deliveries of a process the flag HOLDER_HAS_DIED. Returns false if it has none. */
bool isolation_note_death(struct isolation *all, uint64_t process);

/* True if an event since the last call may let a held-back claim proceed. Of the time limits, only that of I8 is reported. */
bool isolation_take_change(struct isolation *all);
