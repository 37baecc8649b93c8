/* Stores alerts in the queue ALERTS_QUEUE and delivers them: in order for each URL, and concurrently across URLs.
 * Internal to alerts.c. Loop thread.
 *
 * A message there has the JSON that is sent as its payload, and the headers url, kind and queue. It
 * is sent only while the queue's policy has such an alert; its secret is looked up there then, so
 * that no message holds one and nothing else put into that queue is ever sent. */
#pragma once

#include "model/policy/alert.h"

#define ALERT_BODY_MAX (64 * 1024) /* what is sent, at most */

struct address_rules;
struct service;
struct alerts_post;

struct alerts_post *alerts_post_new(struct service *service, const struct address_rules *rules);
void alerts_post_set_rules(struct alerts_post *p, const struct address_rules *rules);
void alerts_post_free(struct alerts_post *p);

/* Enqueues; makes the queue when it is missing. */
enum err alerts_post_put(struct alerts_post *p, int64_t now, struct span queue,
                         const struct alert *alert, struct span body) MUST_CHECK;

/* Reports finished calls to the dispatcher. */
void alerts_post_turn(struct alerts_post *p);
/* Cancels the calls in progress and releases their alerts. */
void alerts_post_cancel(struct alerts_post *p);
