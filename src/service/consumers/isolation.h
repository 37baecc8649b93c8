/* Isolation per worker process. A crash ends all attempts of a process, whichever claims, connections and queues they came from.
 * So a *suspect*, a message that has its last attempt after a crash, must be the only one in its process. Not durable. Loop thread.
 *
 * I1 A process gets a suspect only when it has nothing in flight, and then gets nothing else.
 * I2 While it waits for a suspect, it gets nothing from its other queues and keys.
 * I3 I1 and I2 delay other messages only briefly, because jobs may be long. Beyond that, a suspect excludes only other
 *    suspects and, after a crash, further messages of its own queue or key.
 * I4 A named process is presumed dead when a lease expires. Other clients also let leases expire to report failures, so their
 *    connection must have closed. The messages of a closed connection are not in flight in any process.
 * I5 The connections of a dead process close one by one. After one has closed with messages in flight, those that were open at that
 *    time get no suspect for a second.
 *
 * See docs/design/delivery.md#isolation-per-worker. */
#pragma once

#include "engine/messages.h"
#include "service/workers.h"

struct isolation;
struct service;

/* Takes over engine_follow_claims, and passes the events on to the service's workers. */
struct isolation *isolation_new(struct service *s);
void isolation_free(struct isolation *all);

/* engine_claim under the rules above. `claim->holder` is a worker's number. *ret_is_held_back is always set: true if the claim is
 * empty because of these rules. */
enum err isolation_claim(struct isolation *all, struct worker_origin origin, struct span queue,
                         const struct claim *claim, uint64_t *ret_ids, size_t *ret_n,
                         bool *ret_is_held_back) MUST_CHECK;

/* Registers a consumer that may stay idle without a claim (I5). */
void isolation_note_consumer(struct isolation *all, struct worker_origin origin, uint32_t worker);
void isolation_note_disconnect(struct isolation *all, struct span peer);

/* True if an event since the last call may let a held-back claim proceed. Of the timed waits, only the end of I5 is reported. */
bool isolation_take_change(struct isolation *all);
