/* The failures in a row of a queue, and of each of its workers, hosts and keys. The tables are bounded. One owner. */
#pragma once

#include "base/bytes.h"
#include "base/hash_table.h"
#include "protection/gate.h"

#include <sys/queue.h>

struct scope_text {
    uint8_t bytes;
    char chars[64];
};

struct failure_scope {
    struct hash_link link; /* first */
    TAILQ_ENTRY(failure_scope) in_order;
    int64_t outcome_at;
    int64_t new_failure_at; /* it last failed a new message */
    int64_t proven_at;      /* the latest start of an attempt that has succeeded */
    /* The new messages that have failed since. A generation of the gate begins with the first of them. */
    struct streak {
        struct gate gate;
        uint32_t failures;
        uint32_t recent_failures; /* the part since the last pause of STREAK_KEPT_MS */
        uint32_t unusual;         /* so many are no chance */
        uint32_t deliveries;
        bool has_probed_retry;
        int64_t since, last_at;
    } streak;
    struct scope_text name, address, error;
    uint16_t port;
};

struct scopes {
    struct hash_table table;
    TAILQ_HEAD(scope_tailq, failure_scope) in_order; /* the least recently used first */
    uint64_t additions;
};

void scopes_init(struct scopes *all);
void scopes_release(struct scopes *all);

/* May be NULL. */
static inline struct failure_scope *scope_find(const struct scopes *all, uint32_t id) {
    return (struct failure_scope *)hash_table_first(&all->table, id);
}
/* Finds or adds a scope, if necessary in place of the least recently used one. */
struct failure_scope *scope_use(struct scopes *all, uint32_t id, int64_t now);

void scope_text_set(struct scope_text *t, struct span s);

static inline struct span scope_text_span(const struct scope_text *t) {
    return span_of(t->chars, t->bytes);
}
