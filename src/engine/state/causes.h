/* Causes: cause groups seen independently of where their letters are stored.
 *
 * A group holds the letters of one cause that are stored in one queue. The group of a dead-letter
 * queue names its source, the queue where the letters failed, and has the same key as the source's
 * own group. All groups with one key form a cause. Groups of dropped queues are not part of it. */
#pragma once

#include "base/bytes.h"

struct engine_state;
struct group;
struct queue;
struct slot;

/* Name of the queue that owns the group's letters. That queue may no longer exist. */
struct span group_owner(const struct engine_state *st, const struct group *g);
/* True if `scope` owns or stores the group's letters, or is NULL. */
bool group_is_in(const struct engine_state *st, const struct group *g, const struct queue *scope);
/* Iterates over the groups in a scope. Pass NULL to get the first; returns NULL after the last. */
const struct group *group_next_in(const struct engine_state *st, const struct queue *scope,
                                  const struct group *previous);
/* The same for the groups of one cause. */
const struct group *cause_next_in(const struct engine_state *st, uint64_t key,
                                  const struct queue *scope, const struct group *previous);
/* The group that keeps the cause's totals, state and notes: the owner's, or else the oldest. NULL if
 * there is no such cause. */
const struct group *cause_primary(const struct engine_state *st, uint64_t key);
/* The queue in which its messages fail, also if it has only retrying ones. NULL if that is gone. */
const struct queue *cause_owner(const struct engine_state *st, uint64_t key);
bool cause_is_empty(const struct engine_state *st, uint64_t key);

/* Dead letters that the queue owns or stores. */
uint64_t queue_letter_count(const struct engine_state *st, const struct queue *q);
/* Name of the queue that owns the message; empty if that is the queue that stores it. */
struct span slot_source(const struct engine_state *st, const struct slot *s);
