/* Chooses how a letter reaches one queue, and no other, with its routing key (src/sources/README.md#redrive-exchange). */
#pragma once

#include "sources/rabbitmq/message.h"
#include "sources/rabbitmq/requests.h"

enum rabbit_path {
    RABBIT_BY_NAME,     /* the default exchange; the key is the queue's name */
    RABBIT_BY_EXCHANGE, /* a fanout exchange of Nixie's own, which is bound to the queue alone */
    RABBIT_BY_BCC,      /* the default exchange, with the queue in the header BCC */
    RABBIT_NEW_KEY,     /* the default exchange; the queue's name replaces the key */
    RABBIT_NO_QUEUE,
};

struct rabbit_route {
    const struct source_record *record;
    struct span key; /* the original */
    enum rabbit_path path;
};

/* Recent answers of the broker, by the hash of a name. A collision of slots only repeats a question. */
struct rabbit_answers {
    struct {
        uint64_t hash;
        bool value;
    } slots[256];
};

/* All zeros at first, except for the client. */
struct rabbit_router {
    struct rabbit_client *client;
    struct rabbit_answers has_exchange, names_queue;
    struct json *queues;                 /* from the management API */
    int64_t expires_at, names_expire_at; /* the latter for `names_queue` and `queues` */
};

/* Forgets the broker's answers, and frees the memory. */
void rabbit_router_reset(struct rabbit_router *r);
/* Sets the paths of the routes to one queue. Declares its exchange if that is needed and permitted. */
bool rabbit_router_choose(struct rabbit_router *r, struct span queue, struct rabbit_route *routes,
                          size_t count);
/* Sets the paths for a queue that cannot have an exchange. */
bool rabbit_router_choose_default(struct rabbit_router *r, struct span queue,
                                  struct rabbit_route *routes, size_t count);

/* Tests the permission to publish to it, and changes nothing. */
bool rabbit_test_default_exchange(struct rabbit_client *c, bool *ret_is_permitted);
/* Counts the queue, and then succeeds if its exchange could be declared and used. It changes nothing. */
struct rabbit_request rabbit_exchange_test_request(struct span queue);
/* Returns an empty span if the name would be too long. */
struct span rabbit_exchange_name(struct span queue, char out[static RABBIT_NAME_MAX + 1]);
