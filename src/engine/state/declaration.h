/* A queue's stored AMQP declaration and its matching pattern policy. They are only sources of the
 * effective policy: struct queue_amqp is opaque so that operations cannot depend on them. */
#pragma once

#include "health/drops.h"
#include "log/record.h"
#include "model/policy/effective_policy.h"

struct engine_state;
struct json;
struct pattern;
struct queue;

/* The stored form; without a declaration, its is_declared is false. */
struct record_queue_amqp queue_declaration(const struct queue *q);
bool queue_is_declared(const struct queue *q);
/* It is deleted when its owner's connection closes. */
bool queue_is_exclusive(const struct queue *q);
/* The stored form after a deletion, which keeps only the counters. */
struct record_queue_amqp queue_undeclared(const struct queue *q);
/* The spans of `d` must live as long as the queue's texts. */
void queue_set_declaration(struct queue *q, const struct record_queue_amqp *d);
/* Adds a declaration to a queue's record, which borrows its spans. */
void queue_image_declare(struct record_queue *r, const struct queue_declare *d);
/* For matching pattern policies. */
enum queue_type queue_image_type(const struct record_queue *r);
/* Counts messages that were discarded without a dead letter. */
void queue_count_evicted(struct queue *q, uint64_t expired, uint64_t over_length);
struct drop_counts queue_drop_counts(const struct queue *q);
void queue_release_declaration(struct queue *q);

/* Recompiles q->effective. `pattern` is the matching pattern policy, or NULL. */
void queue_compile_policy(struct engine_state *st, struct queue *q, const struct pattern *pattern);
/* The limits and retention that a queue with this record would have. The result borrows from all arguments. */
struct effective_policy queue_preview_policy(const struct record_queue *r,
                                             const struct json *extensions,
                                             const struct pattern *pattern);
/* For display: that pattern policy, and its settings merged with the declaration's. */
const struct pattern *queue_pattern(const struct engine_state *st, const struct queue *q);
struct queue_settings queue_merged_settings(const struct queue *q);
/* The server's defaults for the retries, lease and time limit of the queue with this name. */
const struct policy_defaults *queue_policy_defaults(const struct engine_state *st,
                                                    struct span name);
/* The number of its pattern policy, or 0. */
uint32_t queue_pattern_number(const struct queue *q);
