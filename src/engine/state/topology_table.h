/* What is in memory of AMQP's topology: exchanges, bindings and policies by pattern (topology_table.c). Internal to
 * src/engine/. */
#pragma once

#include "base/hash_index.h"
#include "engine/state/binding_index.h"
#include "engine/state/topic_key_table.h"
#include "log/record.h"
#include "model/expression.h"
#include "model/policy/effective_policy.h"

struct queue;

/* An exchange. Without an image (while the log is read) its position is 0. */
struct exchange {
    uint32_t place;
    uint64_t number;
    struct record_exchange image; /* its spans point into texts */
    char *texts;
    bool is_default; /* bound to every queue of its vhost by the queue's name */
    /* derived: its own alternate exchange or a policy's; the name within the vhost */
    bool has_alternate;
    struct span alternate;
    int64_t idempotency_window_ms;        /* derived from its arguments */
    struct sender_limits intake;          /* the same */
    uint32_t first, last;                 /* places of the bindings from it, in order of creation */
    uint32_t by_number, first_to_archive; /* indexes of them (binding_order.h) */
    uint64_t from, to;                    /* how many there are from it, and to it */
    uint64_t losing; /* of those from it, while a verb looks what it takes; else 0 */
    uint32_t routed; /* the routing that came by last */
    uint64_t position;
    size_t image_bytes;
    uint32_t next_by_number, next_by_name;
};

struct binding {
    uint64_t number;
    uint64_t destination; /* number */
    uint32_t source, to;  /* places; to: of a queue or an exchange */
    bool to_exchange, to_archive;
    bool is_keyed;      /* it is in the index by key */
    uint32_t key_bytes; /* texts: the key, then the arguments */
    uint32_t arguments_bytes;
    uint32_t image_bytes;
    uint64_t position;
    char *texts;
    struct json *wanted;           /* the arguments, parsed when first asked for */
    struct predicate *filter;      /* compiled from the arguments, or NULL */
    struct routing_rules *rules;   /* the same */
    struct binding_entry *entries; /* in the index, or NULL */
    uint32_t next, previous;
    uint32_t left, right, next_to_archive; /* binding_order.h */
    uint32_t next_by_number, next_by_key, next_by_identity, next_by_destination;
};

/* A policy by pattern. */
struct pattern {
    uint32_t number;
    struct record_pattern image; /* its spans point into texts */
    char *texts;
    struct expression *expression; /* NULL: matches nothing */
    struct json *definition;       /* owner of the settings' texts */
    struct queue_settings settings;
    uint64_t position;
    size_t image_bytes;
};

struct queue_numbers {
    uint64_t *items;
    size_t count, cap;
};

/* The last result of a function of engine/listings.h. */
struct listing_cache {
    bool is_current;
    uint64_t exchange; /* the number of the topic whose subscriptions it lists */
    struct span *names;
    size_t count;
};

/* Exchanges and bindings by place (0 is unused), policies in order of creation. */
struct topology {
    uint64_t next_exchange, next_binding;
    uint32_t next_pattern;
    struct exchange **exchanges;
    uint32_t exchange_count, exchange_cap, live_exchanges;
    uint32_t *free_exchanges;
    uint32_t free_exchange_count;
    struct binding **bindings;
    uint32_t binding_count, binding_cap, live_bindings;
    uint32_t *free_bindings;
    uint32_t free_binding_count;
    struct hash_index exchanges_by_number, exchanges_by_name;
    /* by key: of direct exchanges only */
    struct hash_index bindings_by_number, bindings_by_key, bindings_by_identity,
        bindings_by_destination;
    struct binding_index index;
    struct expression_memory expression_memory;
    struct pattern **patterns;
    uint32_t pattern_count, pattern_cap;
    uint32_t routing; /* the number of the last one */
    uint64_t trials;
    bool has_had_archives, has_had_masks; /* since the start; they let other servers skip masking */
    bool has_had_error_queues;            /* likewise; other servers need not note every claim */
    struct topic_key_table keys;
    struct listing_cache queue_listing, subscription_listing;
    /* Queues that may be longer than their settings say: to be looked at; and those that somebody
     * waits at, who comes first. */
    struct queue_numbers over, over_awaited;
    struct queue_numbers expires;    /* whose time to live without a use has changed */
    struct queue_numbers forwarding; /* that may have messages to forward */
    /* Queues with messages that wait for a route, and how far a walk over them has come since there may
     * be new ones. */
    struct queue_numbers unrouted;
    bool has_new_routes;
    size_t reroute_at;
    uint64_t reroute_after;
};

void apply_exchange(struct engine_state *st, const struct record_exchange *r, uint64_t position,
                    size_t bytes);
void apply_exchange_gone(struct engine_state *st, uint64_t number);
void apply_binding(struct engine_state *st, const struct record_binding *r, uint64_t position,
                   size_t bytes);
void apply_binding_gone(struct engine_state *st, uint64_t number);
void apply_pattern(struct engine_state *st, const struct record_pattern *r, uint64_t position,
                   size_t bytes);
void apply_pattern_gone(struct engine_state *st, uint32_t number);

void topology_init(struct engine_state *st);
void topology_release(struct engine_state *st);
struct exchange *exchange_at(const struct engine_state *st, uint32_t place);
struct exchange *exchange_by_number(const struct engine_state *st, uint64_t number);
struct exchange *exchange_by_name(const struct engine_state *st, struct span name);
struct binding *binding_at(const struct engine_state *st, uint32_t place);
struct binding *binding_by_number(const struct engine_state *st, uint64_t number);
struct span binding_key(const struct binding *b);
struct span binding_arguments(const struct binding *b);
/* The one that says the same; NULL = none. */
struct binding *binding_find(const struct engine_state *st, const struct record_binding *r);
/* Of a direct exchange: the first with that key, and the next one; 0 = none. */
uint32_t binding_first_of_key(const struct engine_state *st, const struct exchange *x,
                              struct span key);
uint32_t binding_next_of_key(const struct engine_state *st, uint32_t place);
/* One that leads to this queue or exchange; 0 = none. */
uint32_t binding_to(const struct engine_state *st, uint64_t destination, bool to_exchange);
/* Iterates over the bindings to a queue, starting from NULL. Returns NULL at the end. */
const struct binding *queue_next_binding(const struct engine_state *st, const struct queue *q,
                                         const struct binding *b);
/* True if one exchange may route a message to both queues. It checks a limited number of their bindings. */
bool queues_share_exchange(const struct engine_state *st, const struct queue *a,
                           const struct queue *b);
/* All that lead to this queue go with it. */
void queue_lose_bindings(struct engine_state *st, const struct queue *q);
/* A compiled copy that is not in the table. */
struct pattern *pattern_of(const struct record_pattern *r, uint64_t position, size_t bytes);
void pattern_destroy(struct pattern *p);
struct pattern_list {
    struct pattern **items;
    uint32_t count;
};
/* The policy that applies to the queue or exchange with that scoped name, or NULL. */
const struct pattern *pattern_for(struct engine_state *st, struct span scoped, bool is_queue,
                                  enum queue_type type);
/* Regardless of other policies. False if `p` is NULL. */
bool pattern_covers(struct engine_state *st, const struct pattern *p, struct span scoped,
                    bool is_queue, enum queue_type type);
const struct pattern *pattern_among(struct engine_state *st, struct pattern_list list,
                                    struct span scoped, bool is_queue, enum queue_type type);
struct pattern *pattern_by_number(const struct engine_state *st, uint32_t number);
struct pattern *pattern_by_name(const struct engine_state *st, struct span vhost, struct span name);
struct record_binding binding_image(const struct engine_state *st, const struct binding *b);

/* Finds the matching pattern policy and recompiles the effective policy. */
void queue_take_settings(struct engine_state *st, struct queue *q);
