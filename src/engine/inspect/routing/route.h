/* Routing: where an exchange sends a message. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"
#include "model/metadata/death_attributes.h"
#include "model/predicate/routing_rules.h"

/* Bounds the evaluation of rules: for a publish, a dead letter, and a step of background work. */
#define RULE_STEPS_MAX 5000000

/* What exchanges look at. */
struct message_keys {
    const struct span *keys;
    size_t count;
    struct span headers;            /* JSON, or empty */
    const struct envelope *deaths;  /* that are headers, too; NULL = none */
    bool is_dead_letter;            /* it skips archives, which would let it expire */
    const struct death_info *death; /* adds its attributes; or NULL */
    struct span root_project;       /* for those */
    /* For routing rules, which also need `deaths`, the message's envelope. */
    const struct message_new *message;
    int64_t now;
    bool skips_actions;      /* a rule then only selects, and no rule_copy results */
    uint64_t rule_steps_end; /* once routes.rule_steps exceeds it, the result is incomplete */
};

/* A further copy: the rule has an action, or its filter failed. */
struct rule_copy {
    struct queue *queue;
    const struct compiled_rule *rule;
    const char *error; /* static, or NULL */
};

/* What was found, and memory for finding it. Zeros are an empty one. */
struct routes {
    struct queue **queues; /* each once, oldest first */
    size_t n, cap;
    /* The queues from this index on are reached only through a delayed exchange, and sorted separately. */
    size_t first_delayed;
    struct rule_copy *rule_copies; /* by queue, oldest first */
    size_t rule_copy_count, rule_copy_cap;
    struct message_fields fields; /* valid if there are rule copies */
    uint64_t rule_steps;          /* of all routings so far */
    bool has_filters;             /* the result depends on a filter or a rule */
    bool names_stream;            /* a key of the default exchange is STREAM_PROBE_NAME */
    /* -- while it is looked for */
    bool has_fields;
    struct buf header_list, attributes;
    struct exchange **exchanges;
    size_t exchange_count, exchange_cap;
    struct binding_candidates candidates;
    uint32_t routing;
    struct json *headers;
    struct buf name;
};

void route(struct engine_state *st, struct exchange *x, const struct message_keys *m,
           struct routes *r);
void routes_release(struct routes *r);
