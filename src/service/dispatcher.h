/* The dispatcher delivers the messages of queues to destinations outside the server, such as webhooks and brokers.
 * Loop thread, on the leader only.
 *
 *     ready -> claimed -> (the claim is durable) -> send() -> in flight -> dispatch_complete() -> settled
 *
 * Each destination has its own window, so a slow one delays no other. Messages are claimed only for free slots, in
 * batches, and are sent in the order of their claims. The queue's policy applies as it does to any worker.
 *
 * Claims have no lease, so a destination must complete every message within a timeout of its own. After a crash or a
 * failover, the messages that were in flight are ready again at once and have not failed: delivery is at least once. */
#pragma once

#include "base/bytes.h"
#include "model/pushback.h"

struct log_part;
struct message_view;
struct service;

struct dispatcher;
struct dispatch_target; /* a destination and the queue that feeds it */
struct dispatch;        /* one message in flight */

/* Limits on the messages that are claimed and not yet completed. One message may exceed `bytes`. */
struct dispatch_window {
    uint32_t messages;
    size_t bytes;
};

/* A window that several targets share in addition to their own. They get its free slots in turn. */
struct dispatch_pool {
    struct dispatch_window max, used;
};

struct dispatch_config {
    struct span queue;    /* copied; it need not exist yet, and is not created */
    const char *protocol; /* static; shown in the list of workers */
    struct dispatch_window window;
    struct dispatch_pool *pool; /* optional; outlives the target */
    bool streams_payloads;      /* see dispatch_take_payload */
    bool
        is_serial_per_key; /* one message per key at a time, even if the queue's order is `batch` */
    bool is_push;          /* as in struct claim */

    /* Starts a delivery without blocking. `m` is valid until the next engine call, so copy from it. May call
     * dispatch_complete and dispatch_set_window, but not dispatch_close. */
    void (*send)(void *ctx, int64_t now, struct dispatch *d, const struct message_view *m);
    /* Optional. Follows each run of `send` calls, so that a batch can go to another thread at once. */
    void (*flush)(void *ctx);
    void *ctx;
};

enum dispatch_result {
    DISPATCH_SUCCEEDED,
    DISPATCH_FAILED,      /* retried according to the queue's policy */
    DISPATCH_REJECTED,    /* becomes a dead letter at once */
    DISPATCH_RELEASED,    /* returns to the queue without a failure */
    DISPATCH_INTERRUPTED, /* the same, but the call may have arrived, so it counts as a delivery */
};

struct dispatch_outcome {
    enum dispatch_result result;
    int64_t delay_ms;       /* failed or released: the minimum wait before the next attempt */
    enum pushback pushback; /* failed */
    struct span error_class, error, detail, fingerprint; /* a success has at most a detail */
};

/* -- for destinations ------------------------------------------------------------------------- */

struct dispatch_target *dispatch_open(struct dispatcher *all, const struct dispatch_config *config);
/* Releases the messages in flight, whose handles become invalid. Accepts NULL. */
void dispatch_close(struct dispatch_target *t);

/* A window of 0 messages stops the target, for example while it is disconnected. Messages in flight stay so. */
void dispatch_set_window(struct dispatch_target *t, struct dispatch_window window);
/* Call after creating the target's queue. Otherwise the dispatcher finds it within a second. */
void dispatch_wake(struct dispatch_target *t);
uint32_t dispatch_in_flight(const struct dispatch_target *t);

uint64_t dispatch_message_id(const struct dispatch *d);
/* With `streams_payloads`, a payload over LIMIT_PAYLOAD_AT_ONCE is not read, and its `p` is NULL. `send` then takes a
 * reader, which it must free. Returns NULL for other payloads. */
struct log_part *dispatch_take_payload(struct dispatch *d);

/* Reports the outcome, in any order, and invalidates the handle. The texts are copied. The next dispatcher_turn settles
 * all outcomes in batches, except those of messages that were settled or deleted in the meantime. */
void dispatch_complete(struct dispatch *d, const struct dispatch_outcome *outcome);

/* -- for the server --------------------------------------------------------------------------- */

struct dispatcher *dispatcher_new(struct service *s);
void dispatcher_free(struct dispatcher *all); /* after all targets are closed; accepts NULL */

/* Settles, sends and claims. Starts nothing while the server drains or outbound work is off, and no push while a
 * restore holds it. Returns the time of the next call at the latest, or TIME_NEVER. */
int64_t dispatcher_turn(struct dispatcher *all, int64_t now);
/* True if no message is in flight. A shutdown waits for this. */
bool dispatcher_is_idle(const struct dispatcher *all);
