/* Audited management of topics and subscriptions. A topic is an exchange; a subscription is a queue with its
 * bindings from that exchange. The rules of engine/topology.h apply. */
#pragma once

#include "engine/queues.h"
#include "engine/topology.h"

/* The errors of engine_exchange_declare. */
enum err engine_topic_create(struct engine *e, int64_t now, const struct exchange_new *topic,
                             const struct act *act) MUST_CHECK;
/* Replaces the topic's arguments. ERR_NO_EXCHANGE, ERR_TOO_LARGE, ERR_DISK_FULL. */
enum err engine_topic_configure(struct engine *e, int64_t now, struct span topic,
                                struct span arguments, const struct act *act) MUST_CHECK;
/* Keeps the subscribed queues. ERR_NO_EXCHANGE, ERR_IN_USE (only with `if_unused`), ERR_DISK_FULL. */
enum err engine_topic_delete(struct engine *e, int64_t now, struct span topic, bool if_unused,
                             const struct act *act) MUST_CHECK;

struct subscription {
    struct span topic, queue;
    struct span keys[LIMIT_SUBSCRIPTION_KEYS]; /* one binding for each */
    size_t key_count;                          /* 0 unsubscribes */
    struct span arguments; /* of every binding: a JSON object as text, or empty */
};

/* Replaces the queue's bindings from the topic, and creates the queue if there are any. Adds bindings before
 * it removes any, so an error or a crash in between loses no message. A single binding is replaced in one frame. ERR_NO_EXCHANGE, and the errors of
 * engine_queue_put and engine_bind. */
enum err engine_subscribe(struct engine *e, int64_t now, const struct subscription *s,
                          const struct act *act, bool *ret_existed) MUST_CHECK;

/* Creates a queue and its binding in one frame. All of the config's pointers are required. ERR_IN_USE if the queue exists;
 * ERR_NOT_EMPTY if a deleted queue of that name holds dead letters and has another order; the errors of
 * engine_subscribe. */
enum err engine_subscription_create(struct engine *e, int64_t now,
                                    const struct binding_new *binding,
                                    const struct queue_config *config,
                                    const struct act *act) MUST_CHECK;

/* The oldest binding from the topic to the queue. False if there is none. */
bool engine_subscription_binding(const struct engine *e, struct span topic, struct span queue,
                                 struct binding_new *ret) MUST_CHECK;

size_t engine_subscription_binding_count(const struct engine *e, struct span topic,
                                         struct span queue);

/* False if no binding leads to the queue. */
bool engine_oldest_binding(const struct engine *e, struct span queue,
                           struct binding_new *ret) MUST_CHECK;

/* Calls f for the topic's bindings with a number above `after`, in order of creation, until it returns false. */
void engine_topic_bindings(const struct engine *e, struct span topic, uint64_t after,
                           bool (*f)(void *ctx, uint64_t number, const struct binding_new *b),
                           void *ctx);

/* The Pub/Sub project that stands for the vhost "/", for filters on a dead letter's attributes. It is borrowed. */
void engine_set_root_project(struct engine *e, struct span project);
