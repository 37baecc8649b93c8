/* Addresses, and the queues and topics that they name. ASCII case is ignored. Loop thread. */
#pragma once

#include "base/limits.h"
#include "protocols/servicebus/errors.h"

#define SB_PATH_BYTES_MAX 800 /* a queue name with every byte percent-encoded */

struct engine;

enum sb_entity_kind { SB_NO_ENTITY, SB_QUEUE, SB_TOPIC };

/* Its spans point into itself, so it is not copied. */
struct sb_entity {
    enum sb_entity_kind kind;
    bool is_subscription;    /* a queue addressed as TOPIC/Subscriptions/NAME */
    bool is_dead_letter;     /* .../$DeadLetterQueue */
    bool is_transfer;        /* .../$Transfer/$DeadLetterQueue */
    bool is_management;      /* .../$management */
    bool is_rabbitmq;        /* /queues/NAME or /exchanges/NAME[/KEY] */
    struct span routing_key; /* of such an exchange */
    struct span path;        /* the whole address without scheme and host; tokens cover paths */
    struct span name;        /* as stored in the engine; with SB_NO_ENTITY, as addressed */
    uint8_t path_text[SB_PATH_BYTES_MAX], name_text[LIMIT_QUEUE_NAME], key_text[LIMIT_KEY];
};

/* The path of a URI or bare address, without its query and its outer slashes. */
struct span sb_address_path(struct span address);
/* True if `path` is `scope` or lies below it. The empty scope covers every path. */
bool sb_path_covers(struct span scope, struct span path);

/* False only for an invalid address. A missing entity is SB_NO_ENTITY, so that the caller can check
 * permissions before it reveals that. */
bool sb_entity_resolve(const struct engine *e, struct span address, struct sb_entity *ret,
                       struct sb_error *error) MUST_CHECK;
