/* Alerts: tells whoever a queue's policy names, by HTTP, of what somebody should look at. Loop
 * thread.
 *
 * Every two seconds some of the queues with alerts in their policy are looked at (all of them, when
 * there are few), and all that have new or failing causes or an alert of the kind `unhealthy` or `objective`.
 * An alert whose condition holds, and that was not told within its repeat time,
 * becomes a message in the queue ALERTS_QUEUE. The dispatcher delivers that queue,
 * with the retries and the dead letters of any queue.
 *
 * A queue also inherits alerts from the server (routing.h). Snoozes, open incidents and the progress
 * of announcements are durable (state.h). The time of the last alert is not, so a restart repeats the conditions that still hold. */
#pragma once

#include "alerts/delivery_test.h"
#include "alerts/routing.h"
#include "base/bytes.h"
#include "model/fields.h"
#include "model/policy/alert.h"

#define ALERT_BODY_MAX (64 * 1024)    /* what is sent, at most */
#define ALERTS_SNOOZE_SECONDS 2592000 /* at most */

struct finding;
struct queue_view;
struct server_alerting;
struct service;
struct alerts;

/* The doctor's checks of the server. With a margin, they count disk and memory as that much smaller. */
struct server_checks {
    void (*run)(void *ctx, unsigned margin_percent,
                void (*found)(void *found_ctx, const struct finding *f), void *found_ctx);
    void *ctx;
};

/* Of a server whose engine is ready; looks once at all queues. The settings are checked, and are copied. */
struct alerts *alerts_new(struct service *service, const struct alerts_settings *settings);
void alerts_configure(struct alerts *a, const struct alerts_settings *settings);
/* The text says where the settings are invalid since a refused reload, or is empty. It is borrowed, and may change. */
void alerts_set_reload_error(struct alerts *a, const char *text);
void alerts_free(struct alerts *a); /* breaks off what is being sent; NULL is fine */

/* Raises the alerts that are due and collects finished calls. Call before each dispatcher_turn. */
void alerts_turn(struct alerts *a, int64_t now);
/* Stores the cursors of the queues under the default that have their first cause. Call before each batch of the log: after a crash,
 * a cause without a cursor would not be announced. */
void alerts_scan_causes(struct alerts *a);
/* The server drains: nothing more is begun, and what is being sent is given back. */
void alerts_drain(struct alerts *a);

/* -- for the front end; NULL is fine: a server without alerts --------------------------------- */

/* `checks.ctx` must be valid in every later alerts_turn. */
void alerts_set_server_checks(struct alerts *a, struct server_checks checks);
/* Adds an error for each alert (a policy's text, checked) whose URL is none that this server may
 * call, as far as the URL itself tells. */
void alerts_check_urls(const struct alerts *a, struct span text, struct field_errors *errors);
/* These append a JSON array with its secrets, or nothing: the alerts that the queue inherits from the server, and all that apply to it. */
void alerts_inherited_by(const struct alerts *a, const struct queue_view *q, struct buf *out);
void alerts_applying_to(const struct alerts *a, const struct queue_view *q, struct buf *out);
/* True if the queue's endpoint is external, and the chat therefore gets what the pager would. */
bool alerts_go_to_chat(const struct alerts *a, const struct queue_view *q);
struct server_alerting alerts_describe(const struct alerts *a); /* for the doctor */
/* The queue got a policy. */
void alerts_note(struct alerts *a, struct span queue, int64_t now);
/* Tells nothing of the queue until then (0: at once again). False: it has no alerts. */
bool alerts_snooze(struct alerts *a, struct span queue, int64_t now, int64_t until);
int64_t alerts_snoozed_until(const struct alerts *a, struct span queue, int64_t now); /* 0 = not */

/* Sends a test message for alert `index` of a checked JSON array, and calls `done` in a later turn. Returns NULL, or the
 * reason why it cannot. */
const char *alerts_test(struct alerts *a, struct span queue, struct span alerts, size_t index,
                        alerts_tested *done, void *ctx);
/* Sends a page and its recovery to each of the server's receivers, in the same way, and calls the heartbeat. The recoveries
 * wait for `hold_ms`, but `done` does not. */
const char *alerts_test_receivers(struct alerts *a, int64_t hold_ms, delivery_test_done *done,
                                  void *ctx);
