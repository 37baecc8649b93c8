#include "alerts/delivery_test.h"

#include "alerts/causes.h"
#include "alerts/heartbeat.h"
#include "alerts/post.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "engine/messages.h"
#include "net/loop.h"
#include "service/service.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct delivery_test {
    struct loop_timer deadline; /* first */
    struct service *service;
    struct alerts_post *post;
    struct tested_receiver receivers[RECEIVER_ROLES];
    size_t count;
    struct heartbeat *heartbeat;
    struct delivery_step heartbeat_step; /* skipped if there is none */
    delivery_test_done *done;            /* NULL unless it is running */
    void *ctx;
};

static void finish_if_complete(struct delivery_test *t) {
    for (size_t i = 0; i < t->count; i++) {
        if (t->receivers[i].page.state == STEP_PENDING ||
            t->receivers[i].recovery.state == STEP_PENDING)
            return;
    }
    const struct delivery_step *heartbeat = &t->heartbeat_step;
    if (heartbeat->state == STEP_PENDING)
        return;
    t->done(t->ctx, t->receivers, t->count, heartbeat->state == STEP_SKIPPED ? NULL : heartbeat);
    loop_timer_stop(&t->deadline);
    t->count = 0;
    t->done = NULL;
}

static void set_result(struct delivery_step *step, const char *error_class, const char *error) {
    if (step->state != STEP_PENDING)
        return;
    step->state = error_class == NULL      ? STEP_SKIPPED
                  : error_class[0] == '\0' ? STEP_ACCEPTED
                                           : STEP_FAILED;
    if (step->state == STEP_FAILED) {
        snprintf(step->error_class, sizeof step->error_class, "%s", error_class);
        snprintf(step->error, sizeof step->error, "%s", error);
    }
}

void delivery_test_abort(struct delivery_test *t, const char *error_class, const char *error) {
    if (t->done == NULL)
        return;
    for (size_t i = 0; i < t->count; i++) {
        set_result(&t->receivers[i].page, error_class, error);
        set_result(&t->receivers[i].recovery, error_class, error);
    }
    set_result(&t->heartbeat_step, error_class, error);
    finish_if_complete(t);
}

static void on_deadline(struct loop_timer *timer) {
    delivery_test_abort((struct delivery_test *)timer, "Delayed",
                        "it was not sent in time: the queue " ALERTS_QUEUE
                        " may be paused, or earlier alerts wait for this receiver");
}

struct delivery_test *delivery_test_new(struct service *service, struct alerts_post *post,
                                        struct heartbeat *heartbeat) {
    struct delivery_test *t = mem_alloc(sizeof *t);
    t->service = service;
    t->post = post;
    t->heartbeat = heartbeat;
    loop_timer_init(service->loop, &t->deadline, on_deadline);
    return t;
}

void delivery_test_free(struct delivery_test *t) {
    delivery_test_abort(t, "Cancelled", "the server stopped");
    loop_timer_close(&t->deadline);
    free(t);
}

bool delivery_test_is_running(const struct delivery_test *t) {
    return t->done != NULL;
}

void delivery_test_add(struct delivery_test *t, enum receiver_role role,
                       const struct alert *alert) {
    for (size_t i = 0; i < t->count; i++) {
        if (alert_receiver_id(&t->receivers[i].alert) == alert_receiver_id(alert))
            return;
    }
    assert(t->count < RECEIVER_ROLES);
    struct tested_receiver *r = &t->receivers[t->count++];
    *r = (struct tested_receiver){.role = role, .alert = *alert};
    r->keeps_incidents =
        alert->format == ALERT_PAGERDUTY || (alert->format == ALERT_JSON && role == RECEIVER_PAGER);
    r->alert.kind = ALERT_UNHEALTHY; /* that of the server's problems, which form no digest */
}

/* The document has the form of a server's problem, so that the receiver treats it as a real page. */
static enum err enqueue(struct delivery_test *t, struct tested_receiver *r, const char *host,
                        uint64_t incident, bool is_recovery, int64_t delay_ms) {
    const int64_t now = service_now(t->service);
    struct buf summary = {.max = SIZE_MAX}, body = {.max = ALERT_BODY_MAX};
    buf_printf(&summary, "Nixie on %s%s", host,
               is_recovery ? " has recovered: the test has ended"
                           : ": this is a test from nixie alerts test, and needs no action");
    struct json_writer w;
    json_writer_init(&w, &body);
    json_begin(&w, '{');
    member_put_text(&w, "kind", span_str("server"));
    member_put_text(&w, "server", span_str(host));
    member_put_text(&w, "problem", span_str("test"));
    member_put_text(&w, "state", span_str(is_recovery ? "healthy" : "failing"));
    alert_put_time(&w, "at", now + delay_ms);
    member_put_text(&w, "summary", buf_span(&summary));
    incident_put_member(&w, incident, is_recovery);
    json_end(&w, '}');
    const struct alert_route route = {.is_test = true,
                                      .incident = r->alert.format == ALERT_PAGERDUTY ? incident : 0,
                                      .resolves = is_recovery,
                                      .outlives_alert =
                                          is_recovery && (r->keeps_incidents || delay_ms > 0),
                                      .delay_ms = delay_ms};
    const enum err err =
        alerts_post_put(t->post, now, span_str(""), &r->alert, &route, buf_span(&body),
                        &(is_recovery ? &r->recovery : &r->page)->message_id);
    buf_release(&body);
    buf_release(&summary);
    return err;
}

/* The call ends before the test's deadline, unless the server stops. */
static void on_heartbeat(void *ctx, int status, const char *error_class, const char *error) {
    (void)status;
    struct delivery_test *t = ctx;
    if (!delivery_test_is_running(t))
        return;
    set_result(&t->heartbeat_step, error_class, error);
    finish_if_complete(t);
}

/* Both messages are stored at once, so that no crash separates a page from its recovery. */
const char *delivery_test_start(struct delivery_test *t, const char *host, int64_t hold_ms,
                                delivery_test_done *done, void *ctx) {
    if (t->count == 0)
        return "the server has no receiver: set pager and chat, or run nixie init";
    const int64_t seed[] = {service_now(t->service), loop_now(t->service->loop)};
    const uint64_t incident = hash64(span_of(seed, sizeof seed), hash64(span_str(host), 0)) | 1;
    for (size_t i = 0; i < t->count; i++) {
        enum err err = enqueue(t, &t->receivers[i], host, incident, false, 0);
        if (err == OK)
            err = enqueue(t, &t->receivers[i], host, incident, true, hold_ms);
        if (err != OK) {
            t->count = 0;
            return err_text(err);
        }
        if (hold_ms > 0) {
            t->receivers[i].recovery.state = STEP_HELD;
            /* A reload may remove the receiver meanwhile. */
            alerts_post_retire(t->post, &t->receivers[i].alert);
        }
    }
    t->done = done;
    t->ctx = ctx;
    const bool has_heartbeat = heartbeat_call(t->heartbeat, on_heartbeat, t);
    t->heartbeat_step =
        (struct delivery_step){.state = has_heartbeat ? STEP_PENDING : STEP_SKIPPED};
    loop_timer_start(&t->deadline, 1000 * DELIVERY_TEST_SECONDS);
    return NULL;
}

static struct tested_receiver *receiver_of(struct delivery_test *t, uint64_t message_id) {
    for (size_t i = 0; i < t->count; i++) {
        if (t->receivers[i].page.message_id == message_id ||
            t->receivers[i].recovery.message_id == message_id)
            return &t->receivers[i];
    }
    return NULL;
}

/* After some failures, the receiver may have opened the incident nevertheless. */
static bool needs_recovery(const struct tested_receiver *r) {
    const char *error = r->page.error_class;
    const bool may_have_arrived = strcmp(error, "Timeout") == 0 || strcmp(error, "Transfer") == 0 ||
                                  strcmp(error, "Cancelled") == 0;
    return r->page.state == STEP_ACCEPTED || (r->keeps_incidents && may_have_arrived);
}

static void cancel_held_recovery(struct delivery_test *t, struct delivery_step *recovery) {
    const struct act act = {.actor = span_str("nixie"),
                            .reason = span_str("the test's page was not delivered")};
    if (engine_cancel(t->service->engine, service_now(t->service), span_str(ALERTS_QUEUE),
                      recovery->message_id, DISCARD_OBSOLETE, &act) == OK)
        recovery->state = STEP_SKIPPED;
}

const struct alert *delivery_test_find(struct delivery_test *t, uint64_t message_id,
                                       bool *ret_may_send) {
    const struct tested_receiver *r = receiver_of(t, message_id);
    if (r == NULL)
        return NULL;
    *ret_may_send = message_id == r->page.message_id
                        ? r->page.state == STEP_PENDING &&
                              (r->recovery.state == STEP_PENDING || r->recovery.state == STEP_HELD)
                        : needs_recovery(r);
    return &r->alert;
}

void delivery_test_record(struct delivery_test *t, uint64_t message_id, const char *error_class,
                          const char *error) {
    struct tested_receiver *r = receiver_of(t, message_id);
    if (r == NULL)
        return;
    set_result(message_id == r->page.message_id ? &r->page : &r->recovery, error_class, error);
    if (r->recovery.state == STEP_HELD && !needs_recovery(r))
        cancel_held_recovery(t, &r->recovery);
    finish_if_complete(t);
}
