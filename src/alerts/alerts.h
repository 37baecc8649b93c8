/* Alerts: tells whoever a queue's policy names, by HTTP, of what somebody should look at. Loop
 * thread.
 *
 * Every two seconds some of the queues with alerts in their policy are looked at (all of them, when
 * there are few). An alert whose condition holds, and that was not told within its repeat time,
 * becomes a message in the queue ALERTS_QUEUE. The dispatcher delivers that queue,
 * with the retries and the dead letters of any queue.
 *
 * What was told when, and who was snoozed until when, is in memory only: after a restart what still
 * holds is told again, and what is news is what happens from then on. */
#pragma once

#include "base/bytes.h"
#include "model/fields.h"

#define ALERTS_QUEUE "nixie.alerts"
#define ALERTS_SNOOZE_SECONDS 2592000 /* at most */

struct service;
struct alerts;

/* Of a server whose engine is ready; looks once at all queues. private_is_fine: any address may be
 * called. */
struct alerts *alerts_new(struct service *service, bool private_is_fine);
void alerts_allow_private(struct alerts *a, bool is_fine);
void alerts_free(struct alerts *a); /* breaks off what is being sent; NULL is fine */

/* Raises the alerts that are due and collects finished calls. Call before each dispatcher_turn. */
void alerts_turn(struct alerts *a, int64_t now);
/* The server drains: nothing more is begun, and what is being sent is given back. */
void alerts_drain(struct alerts *a);

/* -- for the front end; NULL is fine: a server without alerts --------------------------------- */

/* Adds an error for each alert (a policy's text, checked) whose URL is none that this server may
 * call, as far as the URL itself tells. */
void alerts_check_urls(const struct alerts *a, struct span text, struct field_errors *errors);
/* The queue got a policy. */
void alerts_note(struct alerts *a, struct span queue, int64_t now);
/* Tells nothing of the queue until then (0: at once again). False: it has no alerts. */
bool alerts_snooze(struct alerts *a, struct span queue, int64_t until);
int64_t alerts_snoozed_until(const struct alerts *a, struct span queue, int64_t now); /* 0 = not */
