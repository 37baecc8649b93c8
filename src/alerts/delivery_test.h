/* `nixie alerts test`: sends a page and its recovery to each of the server's receivers, as messages of ALERTS_QUEUE
 * (src/alerts/README.md#delivery-tests). One test runs at a time. Loop thread. */
#pragma once

#include "alerts/call.h"
#include "alerts/routing.h"

#define DELIVERY_TEST_SECONDS 30
#define DELIVERY_TEST_HOLD_SECONDS_MAX 3600

struct alerts_post;
struct heartbeat;
struct service;
struct delivery_test;

struct delivery_step {
    enum { STEP_PENDING, STEP_ACCEPTED, STEP_FAILED, STEP_SKIPPED, STEP_HELD } state;
    uint64_t message_id;
    char error_class[16], error[ALERT_ERROR_SIZE]; /* of STEP_FAILED; without secrets */
};

struct tested_receiver {
    enum receiver_role role;
    struct alert alert;
    bool keeps_incidents; /* open until their recovery */
    struct delivery_step page, recovery;
};

/* `heartbeat` is NULL if the server has none. */
typedef void delivery_test_done(void *ctx, const struct tested_receiver *receivers, size_t count,
                                const struct delivery_step *heartbeat);

/* The rest is internal to src/alerts/. */

struct delivery_test *delivery_test_new(struct service *service, struct alerts_post *post,
                                        struct heartbeat *heartbeat);
void delivery_test_free(struct delivery_test *t);
bool delivery_test_is_running(const struct delivery_test *t);

/* Adds a receiver to the next test, unless it has that one. */
void delivery_test_add(struct delivery_test *t, enum receiver_role role, const struct alert *alert);
/* Returns NULL and calls `done` in a later turn, or returns the reason why it cannot start. */
const char *delivery_test_start(struct delivery_test *t, const char *host, int64_t hold_ms,
                                delivery_test_done *done, void *ctx);
/* Fails the pending steps of a running test. */
void delivery_test_abort(struct delivery_test *t, const char *error_class, const char *error);

/* The receiver of a message of the running test, or NULL if it has no such message. `ret_may_send` is false if the test no longer
 * needs it. */
const struct alert *delivery_test_find(struct delivery_test *t, uint64_t message_id,
                                       bool *ret_may_send);
/* Records the result of a message. `error_class` is empty after a success, and NULL if the message was not sent. */
void delivery_test_record(struct delivery_test *t, uint64_t message_id, const char *error_class,
                          const char *error);
