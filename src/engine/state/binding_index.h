/* Finds the bindings of a topic, fan-out or headers exchange that may match a message. The result can include others, so the router
 * still tests each one. Derived from the bindings.
 *
 * Each exchange has a trie. The path to a binding consists of the words of its topic pattern, followed by an operand and a value for
 * each equality that its filter requires. A binding with rules has a path for each rule. */
#pragma once

#include "base/bytes.h"
#include "base/hash_table.h"

struct binding;
struct engine_state;
struct exchange;
struct predicate_operand;

struct binding_index {
    struct hash_table nodes;
    uint64_t step;  /* numbers the steps of all searches */
    uint64_t bytes; /* of the nodes below the roots */
};

/* Does nothing if the binding is indexed, or its exchange has another type or no image yet. */
void binding_index_add(struct engine_state *st, struct binding *b);
void binding_index_remove(struct engine_state *st, struct binding *b);
/* True if exactly the bindings of those exchanges are indexed. */
bool binding_index_is_consistent(const struct engine_state *st);

struct binding_query {
    const struct span *keys;
    size_t key_count;
    /* Returns predicate_operand_hash for the message. */
    uint64_t (*hash_operand)(void *ctx, const struct predicate_operand *operand, uint64_t seed);
    void *ctx;
};

/* A result and its working memory, for reuse. Starts zeroed. */
struct binding_candidates {
    struct binding **items; /* each once */
    size_t count, cap;
    struct binding_node **nodes;
    size_t node_count, node_cap;
};

void binding_index_search(struct engine_state *st, const struct exchange *x,
                          const struct binding_query *query, struct binding_candidates *found);
void binding_candidates_release(struct binding_candidates *found);

/* The word at `at` of a topic's key or pattern. *ret_next is the start of the next word, or s.n + 1 after the last. */
static inline struct span topic_word_at(struct span s, size_t at, size_t *ret_next) {
    const uint8_t *dot = at < s.n ? memchr(s.p + at, '.', s.n - at) : NULL;
    const size_t end = dot != NULL ? (size_t)(dot - s.p) : s.n;
    *ret_next = end + 1;
    return span_of(s.p + at, end - at);
}
