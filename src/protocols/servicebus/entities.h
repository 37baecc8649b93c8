/* Creates, reads, changes and deletes queues, topics, subscriptions and rules. A topic is a fanout exchange. A subscription
 * is the queue TOPIC/Subscriptions/NAME, with one binding that holds its rules. Names ignore ASCII case, and queues and topics
 * share them. The caller checks permissions, and replies after the commit. Loop thread.
 *
 * Errors: SB_NOT_FOUND, SB_ENTITY_EXISTS, SB_ARGUMENT_ERROR and those of sb_check. */
#pragma once

#include "engine/queues.h"
#include "model/policy/servicebus_settings.h"
#include "model/predicate/routing_rules.h"
#include "protocols/servicebus/address.h"

#define SB_SUBSCRIPTIONS "/Subscriptions/"
#define SB_DEFAULT_RULE "$Default"

/* The context of a change. */
struct sb_change {
    struct engine *engine;
    int64_t now;
    struct act act;
    struct sb_error *error;
    /* For the put functions: nothing is written, and a missing topic, subscription or forwarding target counts as planned. */
    bool is_dry_run;
};

/* Spans are valid during the call that receives it. */
struct sb_description {
    struct span name; /* as stored; of a subscription, without its topic */
    struct servicebus_settings settings;
    const struct queue_view *queue; /* brief; NULL for a topic */
    uint64_t subscriptions;         /* of a topic */
};

/* Receives one result. Returning false ends a list. It must not change the engine. */
typedef bool sb_visit(void *ctx, const struct sb_description *d);
typedef bool sb_rule_visit(void *ctx, const struct routing_rule *rule);

/* -- queues and topics ----------------------------------------------------------------------- */

/* Creates it, or with `is_update` replaces its settings. Forwarding targets are entity names, not URLs. */
bool sb_queue_put(const struct sb_change *c, struct span name, const struct servicebus_settings *s,
                  bool is_update) MUST_CHECK;
bool sb_topic_put(const struct sb_change *c, struct span name, const struct servicebus_settings *s,
                  bool is_update) MUST_CHECK;
/* Deletes a queue with its messages, or a topic with its subscriptions. */
bool sb_entity_delete(const struct sb_change *c, struct span name) MUST_CHECK;
/* Describes a queue or a topic. False if there is none. */
bool sb_entity_get(struct engine *e, struct span name, sb_visit *f, void *ctx) MUST_CHECK;
/* In order of name, after skipping `skip`. The queues of subscriptions, other vhosts and built-in exchanges are left out. */
void sb_queues_list(struct engine *e, size_t skip, sb_visit *f, void *ctx);
void sb_topics_list(struct engine *e, size_t skip, sb_visit *f, void *ctx);

/* -- subscriptions --------------------------------------------------------------------------- */

struct sb_subscription {
    struct span topic, name;
};

/* `rule` is the first rule of a new subscription; NULL is $Default, which matches everything. */
bool sb_subscription_put(const struct sb_change *c, struct sb_subscription which,
                         const struct servicebus_settings *s, const struct routing_rule *rule,
                         bool is_update) MUST_CHECK;
/* True if only its queue exists, as after unsubscribing. sb_subscription_get does not find it, and creating it reuses the queue. */
bool sb_subscription_is_unbound(const struct engine *e, struct sb_subscription which);
bool sb_subscription_delete(const struct sb_change *c, struct sb_subscription which) MUST_CHECK;
bool sb_subscription_get(struct engine *e, struct sb_subscription which, sb_visit *f,
                         void *ctx) MUST_CHECK;
/* In order of name. False if there is no such topic. */
bool sb_subscriptions_list(struct engine *e, struct span topic, size_t skip, sb_visit *f,
                           void *ctx) MUST_CHECK;
bool sb_subscription_find(const struct engine *e, struct sb_subscription which,
                          struct sb_entity *ret_topic, struct sb_entity *ret_queue,
                          struct sb_error *error) MUST_CHECK;
/* Splits TOPIC/Subscriptions/NAME. False if the path has another form. */
bool sb_subscription_of(struct span path, struct sb_subscription *ret) MUST_CHECK;

/* -- rules ----------------------------------------------------------------------------------- */

/* Writes the binding arguments of a new subscription into the empty buffer. */
bool sb_rules_begin(const struct routing_rule *rule, struct buf *arguments,
                    struct sb_error *error) MUST_CHECK;
bool sb_rule_put(const struct sb_change *c, struct sb_subscription which,
                 const struct routing_rule *rule, bool is_update) MUST_CHECK;
bool sb_rule_delete(const struct sb_change *c, struct sb_subscription which,
                    struct span name) MUST_CHECK;
/* False if there is no such subscription or rule. */
bool sb_rule_get(struct engine *e, struct sb_subscription which, struct span name, sb_rule_visit *f,
                 void *ctx) MUST_CHECK;
/* In order of creation. False if there is no such subscription. */
bool sb_rules_list(struct engine *e, struct sb_subscription which, size_t skip, sb_rule_visit *f,
                   void *ctx) MUST_CHECK;
