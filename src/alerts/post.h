/* Stores alerts in the queue ALERTS_QUEUE and delivers them: in order for each URL, and concurrently across URLs.
 * Internal to src/alerts/. Loop thread.
 *
 * A message's payload is the alert as a JSON document, which triggers.h completes and formats.h translates at delivery.
 * Its headers are kind, queue, and either url or, if the destination is a secret, receiver.
 * Those for PagerDuty add incident and action, and the others that outlive their alert add action.
 * Those about the server or an objective add problem; the queue of the former is empty.
 * A message is sent only while the queue has such an alert. Credentials are looked up then, so that no message holds
 * one and nothing else put into that queue is ever sent. */
#pragma once

#include "alerts/alerts.h"
#include "alerts/reachability.h"
#include "alerts/watch.h"

#define ALERT_RAISE_AGAIN_MS 3600000 /* an alert for a refused address dies at once */

struct alert_event;
struct service;
struct webhook_call;
struct webhook_client;
struct alerts_post;

struct alerts_lookup {
    /* NULL if the queue has no alerts. Does not invalidate what the engine has returned. */
    struct watch *(*find)(void *ctx, struct span queue);
    /* The receiver of a delivery test's message, or NULL if it must not be sent. `resolves` is that of struct alert_event. */
    const struct alert *(*find_test)(void *ctx, uint64_t message_id, uint64_t receiver,
                                     bool resolves);
    /* As delivery_test_record. */
    void (*record_test)(void *ctx, uint64_t message_id, const char *error_class, const char *error);
    void *ctx;
};

struct alert_route {
    uint64_t incident; /* PagerDuty's; otherwise 0 */
    bool resolves;
    /* A resolution that is sent even after its alert was removed, as those of PagerDuty are. */
    bool outlives_alert;
    int64_t delay_ms;
    bool
        is_notice; /* it has the header `notice`, and is no part of an incident, a wave or a digest */
    bool is_test; /* its header `kind` is "test" (delivery_test.h) */
    uint64_t
        problem; /* the `cause` of an incident of the server itself, or of ALERT_OBJECTIVE; otherwise 0 */
};

struct alerts_post *alerts_post_new(struct service *service, const struct alert_routing *routing,
                                    struct alerts_lookup lookup);
/* Starts delivery. Until the lookup knows all alerts, stored messages would count as withdrawn. */
void alerts_post_start(struct alerts_post *p);
void alerts_post_configure(struct alerts_post *p, const struct alert_routing *routing);
void alerts_post_free(struct alerts_post *p);

/* Creates ALERTS_QUEUE unless it exists. */
enum err alerts_queue_create(struct engine *e, int64_t now) MUST_CHECK;
/* Enqueues; makes the queue when it is missing. `ret_id` may be NULL. */
enum err alerts_post_put(struct alerts_post *p, int64_t now, struct span queue,
                         const struct alert *alert, const struct alert_route *route,
                         struct span body, uint64_t *ret_id) MUST_CHECK;
/* True if the message has died undelivered, and it is time to raise another. */
bool alerts_post_is_lost(struct engine *e, uint64_t message_id, int64_t raised_at, int64_t now);
/* Remembers an alert that was removed, so that its incidents can still be resolved. Only the newest few are kept. */
void alerts_post_retire(struct alerts_post *p, const struct alert *alert);
const struct alert *alerts_post_find_retired(const struct alerts_post *p, uint64_t receiver);
/* True if a message with these headers would still be sent. */
bool alerts_post_has_receiver(const struct alerts_post *p, const struct json *headers);
struct reachability *alerts_post_reachability(struct alerts_post *p);

/* For calls without a message. The caller flushes the client. The second returns false if the URL is invalid. */
struct webhook_client *alerts_post_client(const struct alerts_post *p);
bool alerts_post_add_call(struct alerts_post *p, struct webhook_call *call,
                          void (*done)(struct webhook_call *), const struct alert_event *event,
                          uint64_t message_id);

/* Reports finished calls to the dispatcher. */
void alerts_post_turn(struct alerts_post *p);
/* Cancels the calls in progress and releases their alerts. */
void alerts_post_cancel(struct alerts_post *p);
