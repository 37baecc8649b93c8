/* The indexes and running totals of cause groups. They are derived from the groups, so recovery and standbys build the same ones.
 *
 * G1 A group is in the list of its queue and title. With a source, it is also in the lists of that source, and of that source and
 *    its title.
 * G2 The list of a source has the total of that source's letters in other queues.
 * G3 Every group with an image is in GROUP_TREE_EVENTS.
 * G4 A group is in GROUP_TREE_EMPTY exactly if it and its cause are empty, unless a group of the cause is in GROUP_LIST_CHANGED. That
 *    tree is updated only when it is read, because each change of a cause's only letter empties the cause for a moment. */
#pragma once

#include "base/bytes.h"
#include "base/hash_table.h"

#include <sys/queue.h>

struct engine_state;
struct group;
struct queue;

enum group_list_kind {
    GROUP_LIST_SOURCE,
    GROUP_LIST_STORED_TITLE,
    GROUP_LIST_SOURCE_TITLE,
    GROUP_LIST_CHANGED,
    GROUP_LIST_KINDS
};

/* Ordered by the time of the last death, and by group_event_at. */
enum group_tree { GROUP_TREE_EMPTY, GROUP_TREE_EVENTS, GROUP_TREES };

/* The members of both structs are private. */
struct group_links {
    struct group_list *lists[GROUP_LIST_KINDS];
    LIST_ENTRY(group) in_list[GROUP_LIST_KINDS];
    struct group_node {
        int64_t at;
        uint32_t place; /* of the group; 0 if it is not in the tree */
        uint32_t left, right;
    } nodes[GROUP_TREES];
    uint64_t letters; /* its part of G2 */
};

struct group_index {
    struct hash_table lists;
    uint32_t roots[GROUP_TREES];
};

/* Call after a change of the group's image. */
void group_index_update(struct engine_state *st, struct group *g);
/* The cheaper calls after a change of its messages, and of its times. */
void group_index_update_counts(struct engine_state *st, struct group *g);
void group_index_update_times(struct engine_state *st, struct group *g);
/* Call when a queue is named, deleted or used again. */
void group_index_update_queue(struct engine_state *st, const struct queue *q);
void group_index_remove(struct engine_state *st, struct group *g);
void group_index_release(struct engine_state *st);
/* Checks G1 to G4. */
bool group_index_is_consistent(const struct engine_state *st);

/* The letters that failed in this queue and are stored in others. */
uint64_t group_letters_of_source(const struct engine_state *st, struct span source);
/* When the group last appeared, regressed or was due to be announced. */
int64_t group_event_at(const struct group *g);

/* Iterators: pass NULL to get the first group; they return NULL after the last. */
const struct group *group_next_of_source(const struct engine_state *st, struct span source,
                                         const struct group *previous);
/* Those of group_next_in with this title and culprit. */
const struct group *group_next_titled(const struct engine_state *st, const struct queue *scope,
                                      struct span title, struct span culprit,
                                      const struct group *previous);
/* The groups of empty causes, the least recently seen first. */
const struct group *group_next_empty(struct engine_state *st, const struct group *previous);
/* Those whose group_event_at is `since` or later. */
const struct group *group_next_event(const struct engine_state *st, int64_t since,
                                     const struct group *previous);
