/* Carries out the failure decision (engine/delivery/outcome.h). A death is one frame: the cause group if
 * it is new or changes, the message, and its move to the queue's dead-letter target. */
#pragma once

#include "engine/delivery/dead_letters/target.h"
#include "engine/inspect/causes/groups.h"
#include "engine/messages.h"
#include "engine/store/append.h"

/* One failure of a message in processing: back to pending with its backoff, or dead. */
struct failure {
    enum event event;    /* EVENT_FAILED, EVENT_LEASE_EXPIRED */
    bool is_generic;     /* as in struct settle; implied by an expired lease */
    bool is_worker_lost; /* its worker seems to have died or stalled */
    bool had_neighbors;  /* another message of that worker may be the cause */
    bool permanent;
    bool is_rejection;
    bool has_retry_route; /* see struct attempt */
    int64_t delay_ms;     /* -1 = the backoff */
    int64_t delay_min_ms;
    enum pushback pushback;
    struct span error_class, error, detail, fingerprint;
    struct span worker, worker_version; /* if a report names them; else those of the claim apply */
};
void fail_message(struct engine *e, struct slot *s, int64_t now, const struct failure *reported);

/* A pending message whose time to live is over, or that was delivered too often: dead. */
void expire_message(struct engine *e, struct slot *s, int64_t now);
void die_of_deliveries(struct engine *e, struct slot *s, int64_t now);
void die_of_length(struct engine *e, struct slot *s, int64_t now);

/* AMQP's two ways to give back a message in processing. */
void return_message(struct engine *e, struct slot *s, int64_t now, const struct settle *item);
void reject_message(struct engine *e, struct slot *s, int64_t now, const struct settle *item);
/* Replaces both in a queue with `retry_rejected`. */
void fail_rejected(struct engine *e, struct slot *s, int64_t now, const struct settle *item,
                   bool has_retry_route);
/* The masked error class, copied because the message may be gone when the breaker opens. Empty if it cannot open. */
struct span breaker_cause(struct engine *e, const struct slot *s, struct span error_class,
                          uint8_t storage[static LIMIT_ERROR_CLASS]);

/* The facts of a dead letter's death, as far as they are stored, and its last failure. */
struct failure_facts letter_facts(struct engine *e, const struct slot *s,
                                  struct record_event *ret_failure);

struct arrival {
    struct target target;
    struct group_choice choice;
    size_t bytes; /* of the frame */
};
/* Makes `m` dead. `room`: for its going on; where that is not enough, it stays. */
void arrival_plan(struct engine *e, int64_t now, const struct queue *q, struct record_message *m,
                  size_t room, struct arrival *ret);
void arrival_append(struct engine *e, int64_t now, const struct record_message *m,
                    struct arrival *a);

/* Makes a dead letter of a message that a routing rule or forwarding could not handle, in an open frame with UNROUTABLE_ROOM.
 * `error` has at most 512 bytes. With `may_move`, it goes to the queue's dead-letter target in a later step. */
void append_unroutable(struct engine *e, uint32_t slot, int64_t now, struct span error_class,
                       struct span error, bool may_move);
#define UNROUTABLE_ROOM (log_record_bytes(GROUP_ROOM, 0) + LOG_STATE_ROOM)
#define MISSING_KEY_CLASS "Session ID is null." /* as Service Bus reports it */
