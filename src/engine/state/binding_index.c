#include "engine/state/binding_index.h"

#include "base/mem.h"
#include "engine/state/state.h"
#include "model/predicate/equalities.h"
#include "model/predicate/routing_rules.h"

#include <stdlib.h>
#include <sys/queue.h>

enum {
    WORDS_MAX = 16,     /* the rest of a longer pattern is indexed as # */
    OPERANDS_MAX = 256, /* read in one search; then all bindings are candidates */
    FEW_BINDINGS = 2,   /* are tested sooner than searched */
};

/* The kinds of edges. */
enum edge { EDGE_ROOT, EDGE_WORD, EDGE_ONE_WORD, EDGE_ANY_WORDS, EDGE_OPERAND, EDGE_VALUE };

/* It exists while it has children or entries. */
struct binding_node {
    struct hash_link link; /* first */
    struct binding_node *parent;
    TAILQ_HEAD(entry_list, binding_entry) entries;
    LIST_HEAD(operand_list, operand_node) operands; /* among its children */
    uint64_t step;                                  /* the last one that reached it */
    uint32_t children;
    enum edge edge;
};

struct operand_node {
    struct binding_node node; /* first */
    LIST_ENTRY(operand_node) in_parent;
    struct predicate_operand operand;
    char name[];
};

/* The end of a path. */
struct binding_entry {
    struct binding *binding;
    struct binding_node *node;
    TAILQ_ENTRY(binding_entry) in_node;
};

/* -- nodes ------------------------------------------------------------------------------------- */

static uint64_t path_hash(const struct binding_node *parent, enum edge edge, uint64_t label) {
    const uint64_t parts[] = {parent != NULL ? parent->link.hash : 0, edge, label};
    return hash64(span_of(parts, sizeof parts), 0);
}

static struct binding_node *node_find(const struct binding_index *index,
                                      const struct binding_node *parent, enum edge edge,
                                      uint64_t label) {
    if (parent != NULL && parent->children == 0)
        return NULL;
    struct hash_link *l = hash_table_first(&index->nodes, path_hash(parent, edge, label));
    for (; l != NULL; l = hash_table_next(l)) {
        struct binding_node *n = (struct binding_node *)l;
        if (n->parent == parent && n->edge == edge)
            return n;
    }
    return NULL;
}

static void node_attach(struct binding_index *index, struct binding_node *n,
                        struct binding_node *parent, enum edge edge, uint64_t label) {
    n->parent = parent;
    n->edge = edge;
    TAILQ_INIT(&n->entries);
    hash_table_add(&index->nodes, &n->link, path_hash(parent, edge, label));
    if (parent != NULL) {
        parent->children++;
        index->bytes += sizeof *n;
    }
}

static struct binding_node *node_need(struct binding_index *index, struct binding_node *parent,
                                      enum edge edge, uint64_t label) {
    struct binding_node *n = node_find(index, parent, edge, label);
    if (n == NULL) {
        n = mem_alloc(sizeof *n);
        node_attach(index, n, parent, edge, label);
    }
    return n;
}

static struct binding_node *operand_need(struct engine_state *st, struct binding_node *parent,
                                         const struct predicate_operand *operand) {
    const uint64_t parts[] = {operand->op, operand->field, hash64(operand->name, st->hash_seed)};
    const uint64_t label = hash64(span_of(parts, sizeof parts), 0);
    struct binding_node *known = node_find(&st->topology.index, parent, EDGE_OPERAND, label);
    if (known != NULL)
        return known;
    struct operand_node *n = mem_alloc(sizeof *n + operand->name.n + 1);
    n->operand = *operand;
    if (operand->name.n > 0)
        memcpy(n->name, operand->name.p, operand->name.n);
    n->operand.name = span_of(n->name, operand->name.n);
    LIST_INSERT_HEAD(&parent->operands, n, in_parent);
    node_attach(&st->topology.index, &n->node, parent, EDGE_OPERAND, label);
    return &n->node;
}

static void prune(struct binding_index *index, struct binding_node *n) {
    while (n != NULL && n->children == 0 && TAILQ_EMPTY(&n->entries)) {
        struct binding_node *parent = n->parent;
        if (n->edge == EDGE_OPERAND)
            LIST_REMOVE((struct operand_node *)n, in_parent);
        if (parent != NULL) {
            parent->children--;
            index->bytes -= sizeof *n;
        }
        hash_table_remove(&index->nodes, &n->link);
        free(n);
        n = parent;
    }
}

/* -- bindings ---------------------------------------------------------------------------------- */

static bool has_index(const struct exchange *x) {
    const enum exchange_type type = x->image.type;
    return x->position != 0 &&
           (type == EXCHANGE_TOPIC || type == EXCHANGE_FANOUT || type == EXCHANGE_HEADERS);
}

static size_t path_count(const struct binding *b) {
    return b->rules != NULL && b->rules->count > 0 ? b->rules->count : 1;
}

static struct binding_node *add_pattern(struct engine_state *st, struct binding_node *n,
                                        struct span pattern) {
    struct binding_index *index = &st->topology.index;
    for (size_t at = 0, words = 0; pattern.n > 0 && at <= pattern.n && words <= WORDS_MAX;
         words++) {
        const struct span word = topic_word_at(pattern, at, &at);
        if (words == WORDS_MAX || span_equal_str(word, "#"))
            n = node_need(index, n, EDGE_ANY_WORDS, 0);
        else if (span_equal_str(word, "*"))
            n = node_need(index, n, EDGE_ONE_WORD, 0);
        else
            n = node_need(index, n, EDGE_WORD, hash64(word, st->hash_seed));
    }
    return n;
}

static struct binding_node *add_filter(struct engine_state *st, struct binding_node *n,
                                       const struct predicate *filter) {
    const struct equalities all = predicate_equalities(filter, st->hash_seed);
    for (size_t i = 0; i < all.count; i++)
        n = node_need(&st->topology.index, operand_need(st, n, &all.items[i].operand), EDGE_VALUE,
                      all.items[i].value_hash);
    return n;
}

void binding_index_add(struct engine_state *st, struct binding *b) {
    const struct exchange *x = exchange_at(st, b->source);
    if (b->entries != NULL || !has_index(x))
        return;
    struct binding_node *n = node_need(&st->topology.index, NULL, EDGE_ROOT, x->number);
    if (x->image.type == EXCHANGE_TOPIC)
        n = add_pattern(st, n, binding_key(b));
    if (b->filter != NULL)
        n = add_filter(st, n, b->filter);
    b->entries = mem_alloc(path_count(b) * sizeof *b->entries);
    for (size_t i = 0; i < path_count(b); i++) {
        struct binding_entry *entry = &b->entries[i];
        const bool is_rule = b->rules != NULL && i < b->rules->count;
        entry->binding = b;
        entry->node = is_rule ? add_filter(st, n, b->rules->items[i].filter) : n;
        TAILQ_INSERT_TAIL(&entry->node->entries, entry, in_node);
    }
}

void binding_index_remove(struct engine_state *st, struct binding *b) {
    for (size_t i = 0; b->entries != NULL && i < path_count(b); i++) {
        struct binding_entry *entry = &b->entries[i];
        TAILQ_REMOVE(&entry->node->entries, entry, in_node);
        prune(&st->topology.index, entry->node);
    }
    free(b->entries);
    b->entries = NULL;
}

bool binding_index_is_consistent(const struct engine_state *st) {
    for (uint32_t i = 1; i <= st->topology.binding_count; i++) {
        const struct binding *b = binding_at(st, i);
        if (b != NULL && has_index(exchange_at(st, b->source)) != (b->entries != NULL))
            return false;
    }
    return st->topology.live_bindings > 0 || st->topology.index.nodes.count == 0;
}

/* -- searching --------------------------------------------------------------------------------- */

static void add_candidate(struct binding_candidates *found, struct binding *b) {
    if (found->count == found->cap) {
        found->cap = found->cap > 0 ? 2 * found->cap : 16;
        found->items = mem_grow(found->items, found->cap * sizeof(void *));
    }
    found->items[found->count++] = b;
}

/* Adds a node, which may be NULL, once in each step. A # after it also matches no words. */
static void reach(const struct binding_index *index, struct binding_candidates *found,
                  struct binding_node *n) {
    for (; n != NULL && n->step != index->step; n = node_find(index, n, EDGE_ANY_WORDS, 0)) {
        n->step = index->step;
        if (found->node_count == found->node_cap) {
            found->node_cap = found->node_cap > 0 ? 2 * found->node_cap : 16;
            found->nodes = mem_grow(found->nodes, found->node_cap * sizeof(void *));
        }
        found->nodes[found->node_count++] = n;
    }
}

/* Appends the nodes whose patterns match the key. All paths advance together, so that no pattern can cause backtracking. */
static void match_key(struct engine_state *st, struct binding_node *root, struct span key,
                      struct binding_candidates *found) {
    struct binding_index *index = &st->topology.index;
    const size_t first = found->node_count;
    index->step++;
    reach(index, found, root);
    for (size_t at = 0; key.n > 0 && at <= key.n && found->node_count > first;) {
        const uint64_t word = hash64(topic_word_at(key, at, &at), st->hash_seed);
        const size_t end = found->node_count;
        index->step++;
        for (size_t i = first; i < end; i++) {
            struct binding_node *n = found->nodes[i];
            if (n->edge == EDGE_ANY_WORDS)
                reach(index, found, n);
            reach(index, found, node_find(index, n, EDGE_WORD, word));
            reach(index, found, node_find(index, n, EDGE_ONE_WORD, 0));
        }
        memmove(found->nodes + first, found->nodes + end,
                (found->node_count - end) * sizeof(void *));
        found->node_count -= end - first;
    }
}

/* Adds the bindings of a node, and those below it whose equalities hold. Returns false if that takes too many operands. */
static bool collect(const struct engine_state *st, struct binding_node *n,
                    const struct binding_query *query, unsigned *operands,
                    struct binding_candidates *found) {
    const struct binding_index *index = &st->topology.index;
    if (n == NULL || n->step == index->step)
        return true;
    n->step = index->step;
    for (struct binding_entry *e = TAILQ_FIRST(&n->entries); e != NULL; e = TAILQ_NEXT(e, in_node))
        add_candidate(found, e->binding);
    for (struct operand_node *o = LIST_FIRST(&n->operands); o != NULL;
         o = LIST_NEXT(o, in_parent)) {
        if (++*operands > OPERANDS_MAX)
            return false;
        const uint64_t value = query->hash_operand(query->ctx, &o->operand, st->hash_seed);
        if (!collect(st, node_find(index, &o->node, EDGE_VALUE, value), query, operands, found))
            return false;
    }
    return true;
}

static int compare_bindings(const void *a, const void *b) {
    const uint64_t x = (*(struct binding *const *)a)->number,
                   y = (*(struct binding *const *)b)->number;
    return x < y ? -1 : x > y;
}

/* Usually they are sorted already. */
static void sort_unique(struct binding_candidates *found) {
    size_t n = 1;
    while (n < found->count && found->items[n - 1]->number < found->items[n]->number)
        n++;
    if (n >= found->count)
        return;
    qsort(found->items, found->count, sizeof(void *), compare_bindings);
    n = 1;
    for (size_t i = 1; i < found->count; i++)
        if (found->items[i] != found->items[n - 1])
            found->items[n++] = found->items[i];
    found->count = n;
}

/* Returns false if it gave up. */
static bool search_trie(struct engine_state *st, const struct exchange *x,
                        const struct binding_query *query, struct binding_candidates *found) {
    struct binding_node *root = node_find(&st->topology.index, NULL, EDGE_ROOT, x->number);
    found->count = found->node_count = 0;
    if (x->image.type == EXCHANGE_TOPIC) {
        for (size_t i = 0; i < query->key_count; i++)
            match_key(st, root, query->keys[i], found);
    } else {
        match_key(st, root, span_of(NULL, 0), found);
    }
    unsigned operands = 0;
    st->topology.index.step++;
    for (size_t i = 0; i < found->node_count; i++)
        if (!collect(st, found->nodes[i], query, &operands, found))
            return false;
    sort_unique(found);
    return true;
}

void binding_index_search(struct engine_state *st, const struct exchange *x,
                          const struct binding_query *query, struct binding_candidates *found) {
    if (x->from > FEW_BINDINGS && search_trie(st, x, query, found))
        return;
    found->count = 0;
    for (uint32_t i = x->first; i != 0; i = binding_at(st, i)->next)
        add_candidate(found, binding_at(st, i));
}

void binding_candidates_release(struct binding_candidates *found) {
    free(found->items);
    free(found->nodes);
}
