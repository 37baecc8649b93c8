#include "engine/state/group_index.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/state/state.h"
#include "engine/state/treap.h"

#include <stdlib.h>
#include <sys/param.h>

/* -- lists ------------------------------------------------------------------------------------- */

/* It exists while it has members. */
struct group_list {
    struct hash_link link; /* first; the hash is its id */
    LIST_HEAD(member_list, group) members;
    uint64_t letters;
};

enum { NO_LIST = 0, CHANGED_LIST = 2 }; /* the other ids are odd */

static uint64_t source_id(const struct engine_state *st, struct span source) {
    return source.n > 0 ? hash64(source, st->hash_seed) | 1 : NO_LIST;
}

/* `scope` is a source's id or a queue's place. */
static uint64_t title_id(const struct engine_state *st, uint64_t scope, struct span title,
                         struct span culprit) {
    const uint64_t parts[] = {scope, hash64(title, st->hash_seed), hash64(culprit, st->hash_seed)};
    return scope != NO_LIST ? hash64(span_of(parts, sizeof parts), st->hash_seed) | 1 : NO_LIST;
}

/* G1 */
static uint64_t list_id_of(const struct engine_state *st, const struct group *g,
                           enum group_list_kind kind) {
    const uint64_t scope =
        kind == GROUP_LIST_STORED_TITLE ? g->queue : source_id(st, g->image.source);
    return kind == GROUP_LIST_SOURCE ? scope
                                     : title_id(st, scope, g->image.title, g->image.culprit);
}

static struct group_list *list_find(const struct engine_state *st, uint64_t id) {
    return (struct group_list *)hash_table_first(&st->group_index.lists, id);
}

static struct group *list_first(const struct engine_state *st, uint64_t id) {
    const struct group_list *list = list_find(st, id);
    return list != NULL ? LIST_FIRST(&list->members) : NULL;
}

static bool is_listed(const struct group *g, enum group_list_kind kind, uint64_t id) {
    return id == (g->links.lists[kind] != NULL ? g->links.lists[kind]->link.hash : NO_LIST);
}

static void list_leave(struct engine_state *st, struct group *g, enum group_list_kind kind) {
    struct group_list *list = g->links.lists[kind];
    if (list == NULL)
        return;
    g->links.lists[kind] = NULL;
    LIST_REMOVE(g, links.in_list[kind]);
    if (LIST_EMPTY(&list->members)) {
        hash_table_remove(&st->group_index.lists, &list->link);
        free(list);
    }
}

static void list_move(struct engine_state *st, struct group *g, enum group_list_kind kind,
                      uint64_t id) {
    if (is_listed(g, kind, id))
        return;
    list_leave(st, g, kind);
    if (id == NO_LIST)
        return;
    struct group_list *list = list_find(st, id);
    if (list == NULL) {
        list = mem_alloc(sizeof *list);
        hash_table_add(&st->group_index.lists, &list->link, id);
    }
    LIST_INSERT_HEAD(&list->members, g, links.in_list[kind]);
    g->links.lists[kind] = list;
}

const struct group *group_next_of_source(const struct engine_state *st, struct span source,
                                         const struct group *previous) {
    return previous != NULL ? LIST_NEXT(previous, links.in_list[GROUP_LIST_SOURCE])
                            : list_first(st, source_id(st, source));
}

const struct group *group_next_titled(const struct engine_state *st, const struct queue *scope,
                                      struct span title, struct span culprit,
                                      const struct group *previous) {
    const struct group *g;
    if (previous == NULL || previous->queue == scope->place) {
        g = previous != NULL ? LIST_NEXT(previous, links.in_list[GROUP_LIST_STORED_TITLE])
                             : list_first(st, title_id(st, scope->place, title, culprit));
        if (g != NULL)
            return g;
        const uint64_t source = source_id(st, span_of(scope->name, scope->name_bytes));
        g = list_first(st, title_id(st, source, title, culprit));
    } else {
        g = LIST_NEXT(previous, links.in_list[GROUP_LIST_SOURCE_TITLE]);
    }
    while (g != NULL && (g->queue == scope->place || !group_is_in(st, g, scope)))
        g = LIST_NEXT(g, links.in_list[GROUP_LIST_SOURCE_TITLE]);
    return g;
}

/* -- totals (G2) ------------------------------------------------------------------------------- */

static uint64_t letters_for_source(const struct engine_state *st, const struct group *g) {
    const struct queue *q = queue_at(st, g->queue);
    if (g->image.source.n == 0 || q->dropping ||
        span_equal(g->image.source, span_of(q->name, q->name_bytes)))
        return 0;
    return q->deleted_at ? g->dead.count : g->count;
}

static void set_letters(struct group *g, uint64_t letters) {
    if (letters != g->links.letters)
        g->links.lists[GROUP_LIST_SOURCE]->letters += letters - g->links.letters;
    g->links.letters = letters;
}

uint64_t group_letters_of_source(const struct engine_state *st, struct span source) {
    const struct group_list *list = list_find(st, source_id(st, source));
    return list != NULL ? list->letters : 0;
}

/* -- trees ------------------------------------------------------------------------------------- */

/* An item of the treaps is a group's node in one tree. */
static uint32_t item_of(const struct group *g, enum group_tree tree) {
    return g->place * GROUP_TREES + tree;
}

static void *node_at(const struct engine_state *st, uint32_t item) {
    return &group_at(st, item / GROUP_TREES)->links.nodes[item % GROUP_TREES];
}

static struct treap_links node_links(void *item) {
    struct group_node *n = item;
    return (struct treap_links){&n->left, &n->right};
}

static uint64_t node_number(const void *item) {
    return ((const struct group_node *)item)->place;
}

static bool precedes(const struct group_node *a, const struct group_node *b) {
    return a->at != b->at ? a->at < b->at : a->place < b->place;
}

static bool is_before(const struct engine_state *st, const void *item, const void *key) {
    (void)st;
    return precedes(item, key);
}

static bool is_after(const struct engine_state *st, const void *item, const void *key) {
    (void)st;
    return precedes(key, item);
}

static const struct treap_kind by_time = {node_at, node_links, node_number, is_before, is_after};

static bool node_equals(const struct group_node *n, bool is_member, int64_t at) {
    return is_member ? n->place != 0 && n->at == at : n->place == 0;
}

static void tree_set(struct engine_state *st, struct group *g, enum group_tree tree, bool is_member,
                     int64_t at) {
    struct group_node *n = &g->links.nodes[tree];
    if (node_equals(n, is_member, at))
        return;
    if (n->place != 0)
        treap_remove(&by_time, st, &st->group_index.roots[tree], item_of(g, tree), n);
    *n = (struct group_node){.at = at, .place = is_member ? g->place : 0};
    if (is_member)
        treap_add(&by_time, st, &st->group_index.roots[tree], item_of(g, tree), n);
}

static const struct group *tree_next(const struct engine_state *st, enum group_tree tree,
                                     int64_t since, const struct group *previous) {
    const struct group_node start = {.at = since};
    const uint32_t item = treap_behind(&by_time, st, st->group_index.roots[tree],
                                       previous != NULL ? &previous->links.nodes[tree] : &start);
    return item != 0 ? group_at(st, item / GROUP_TREES) : NULL;
}

int64_t group_event_at(const struct group *g) {
    const struct record_group *r = &g->image;
    const int64_t seen_at = MAX(r->first_seen, r->regressed_at);
    return r->announce_at == TIME_NEVER ? seen_at : MAX(seen_at, r->announce_at);
}

const struct group *group_next_event(const struct engine_state *st, int64_t since,
                                     const struct group *previous) {
    return tree_next(st, GROUP_TREE_EVENTS, since, previous);
}

static void update_empty_cause(struct engine_state *st, uint64_t key) {
    const bool is_empty = cause_is_empty(st, key);
    for (struct group *g = NULL; (g = group_next_with_key(st, key, g)) != NULL;) {
        tree_set(st, g, GROUP_TREE_EMPTY, is_empty && group_is_empty(g), g->image.last_seen);
        list_leave(st, g, GROUP_LIST_CHANGED);
    }
}

const struct group *group_next_empty(struct engine_state *st, const struct group *previous) {
    for (const struct group *g; previous == NULL && (g = list_first(st, CHANGED_LIST)) != NULL;)
        update_empty_cause(st, g->image.key);
    return tree_next(st, GROUP_TREE_EMPTY, INT64_MIN, previous);
}

/* -- changes. A group is indexed once it has an image. ----------------------------------------- */

void group_index_update_counts(struct engine_state *st, struct group *g) {
    st->letters_version++;
    if (g->position == 0)
        return;
    set_letters(g, letters_for_source(st, g));
    list_move(st, g, GROUP_LIST_CHANGED, CHANGED_LIST);
}

void group_index_update_times(struct engine_state *st, struct group *g) {
    if (g->position == 0)
        return;
    tree_set(st, g, GROUP_TREE_EVENTS, true, group_event_at(g));
    list_move(st, g, GROUP_LIST_CHANGED, CHANGED_LIST);
}

void group_index_update(struct engine_state *st, struct group *g) {
    if (g->position == 0)
        return;
    set_letters(g, 0);
    for (enum group_list_kind kind = 0; kind < GROUP_LIST_CHANGED; kind++)
        list_move(st, g, kind, list_id_of(st, g, kind));
    group_index_update_counts(st, g);
    group_index_update_times(st, g);
}

void group_index_update_queue(struct engine_state *st, const struct queue *q) {
    for (uint32_t i = q->first_group; i != 0; i = group_at(st, i)->next_of_queue)
        group_index_update_counts(st, group_at(st, i));
}

void group_index_remove(struct engine_state *st, struct group *g) {
    st->letters_version++;
    struct group *other = group_next_with_key(st, g->image.key, NULL);
    if (other == g)
        other = group_next_with_key(st, g->image.key, g);
    if (other != NULL) /* G4: `g` may be the cause's only changed group */
        list_move(st, other, GROUP_LIST_CHANGED, CHANGED_LIST);
    set_letters(g, 0);
    for (enum group_list_kind kind = 0; kind < GROUP_LIST_KINDS; kind++)
        list_leave(st, g, kind);
    for (enum group_tree tree = 0; tree < GROUP_TREES; tree++)
        tree_set(st, g, tree, false, 0);
}

void group_index_release(struct engine_state *st) {
    for (uint32_t i = 1; i <= st->group_count; i++)
        for (enum group_list_kind kind = 0; group_at(st, i) != NULL && kind < GROUP_LIST_KINDS;
             kind++)
            list_leave(st, group_at(st, i), kind);
    hash_table_release(&st->group_index.lists);
}

/* -- verification ------------------------------------------------------------------------------ */

static bool has_correct_total(const struct engine_state *st, struct span source) {
    uint64_t letters = 0;
    for (const struct group *g = NULL; (g = group_next_of_source(st, source, g)) != NULL;)
        letters += letters_for_source(st, g);
    return letters == group_letters_of_source(st, source);
}

static bool is_cause_changed(const struct engine_state *st, uint64_t key) {
    for (const struct group *g = NULL; (g = group_next_with_key(st, key, g)) != NULL;)
        if (is_listed(g, GROUP_LIST_CHANGED, CHANGED_LIST))
            return true;
    return false;
}

static bool is_indexed(const struct engine_state *st, const struct group *g) {
    const struct record_group *r = &g->image;
    for (enum group_list_kind kind = 0; kind < GROUP_LIST_CHANGED; kind++)
        if (!is_listed(g, kind, list_id_of(st, g, kind)))
            return false;
    if (g == group_next_of_source(st, r->source, NULL) && !has_correct_total(st, r->source))
        return false;
    return node_equals(&g->links.nodes[GROUP_TREE_EVENTS], true, group_event_at(g)) &&
           (is_cause_changed(st, r->key) ||
            node_equals(&g->links.nodes[GROUP_TREE_EMPTY],
                        group_is_empty(g) && cause_is_empty(st, r->key), r->last_seen));
}

bool group_index_is_consistent(const struct engine_state *st) {
    for (uint32_t i = 1; i <= st->group_count; i++) {
        const struct group *g = group_at(st, i);
        if (g != NULL && g->position != 0 && !is_indexed(st, g))
            return false;
    }
    return true;
}
