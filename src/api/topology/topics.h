/* The routes under /topics. The topic of the path is the call's `key`. Loop thread. */
#pragma once

#include "api/front.h"
#include "engine/topics.h"

/* Validates the topic's name, authorizes the action and looks the topic up. False when the reply is set. */
bool call_topic(struct call *c, enum action action, struct exchange_view *ret) MUST_CHECK;
/* Reads the actor and the parameter `reason`, and `force` unless ret_force is NULL. False when the reply is
 * set, which includes earlier field errors. */
bool call_topic_act(struct call *c, struct act *ret, bool *ret_force) MUST_CHECK;

/* One page of a list in order of creation. */
struct topic_page {
    struct call *call;
    struct json_writer w;
    uint64_t after, limit, count;
    bool has_more;
};
/* Reads `after` and `limit`, and opens the array. False when the reply is set. */
bool topic_page_begin(struct topic_page *p, struct call *c, const char *member) MUST_CHECK;
/* Counts an item that the caller then writes. False if the page is full. */
bool topic_page_add(struct topic_page *p, uint64_t number) MUST_CHECK;
void topic_page_end(struct topic_page *p);

/* topics.c */
void handle_topics(struct call *c);
void handle_topic(struct call *c);
void handle_topic_put(struct call *c);
void handle_topic_delete(struct call *c);
void handle_publish(struct call *c);

/* subscriptions.c */
void handle_subscriptions(struct call *c);
void handle_subscription_put(struct call *c);
void handle_subscription_delete(struct call *c);
