/* Remembers the receivers whose deliveries are failing, for the doctor and the server's other receivers. server.c stores which
 * ones fail, and since when. Internal to src/alerts/. Loop thread. */
#pragma once

#include "doctor/doctor.h"
#include "model/policy/alert.h"

struct json;
struct json_writer;

#define FAILING_RECEIVERS_MAX 64 /* further ones are ignored */

/* Starts as zeros. */
struct reachability {
    struct failing_receiver items[FAILING_RECEIVERS_MAX];
    size_t count;
    int64_t stored_at; /* 0 if the list has not been stored */
    bool is_changed;   /* the list must be stored again */
};

/* The receiver of an alert of `queue`, which is empty for the server's own. It contains no secret. */
struct failing_receiver failing_receiver_of(const struct alert *alert, struct span queue);

/* `is_final`: the message will not be retried. */
void reachability_note_failure(struct reachability *r, const struct failing_receiver *receiver,
                               const char *error_class, bool is_final, int64_t now);
void reachability_note_success(struct reachability *r, uint64_t receiver);
bool reachability_is_failing(const struct reachability *r, uint64_t receiver);

/* For a receiver that was failing before the server started. It stays listed until a delivery shows its state. */
void reachability_restore(struct reachability *r, uint64_t receiver, int64_t since);
/* The stored form is a JSON object. */
void reachability_write(struct reachability *r, int64_t now, struct json_writer *w);
void reachability_read(struct reachability *r, const struct json *stored);

/* Call it at each check. Only the time in which the server runs counts towards the confirmation of a failure. */
void reachability_advance(struct reachability *r, int64_t now);
/* Forgets the receivers that were removed, and those of queues with nothing left to deliver. A receiver of the server, which exists
 * for an empty `queue`, stays listed until it accepts a call. */
void reachability_prune(struct reachability *r,
                        bool (*exists)(void *ctx, struct span queue, uint64_t receiver), void *ctx,
                        int64_t now);
