/* The distinct destinations of letters that are sent to a broker, for the check before a send (sources/runner/request.h). */
#pragma once

#include "base/hash_table.h"
#include "model/evidence.h"
#include "model/source_record.h"

struct engine;

#define TARGET_EXAMPLES_MAX 32

struct send_target {
    struct hash_link link;
    struct send_target *next;
    struct span topic, consumer;
    bool is_return; /* the topic is where the letters were collected */
    uint64_t letters;
    int64_t retry_ms;         /* the longest delayed retries that the letters' headers reveal */
    bool has_unknown_retries; /* as in struct attempt_history */
    /* The highest offset at which a letter failed in this topic, or -1. */
    int64_t original_partition, original_offset;
    int64_t last_died_at; /* the latest first death */
    /* Letters that differ in dialect, dead-letter topic, routing key, or in whether they were retried. */
    struct target_example {
        uint64_t id, signature;
    } * examples;
    size_t example_count;
    char *texts;
};

/* In the order of their first letters. Zeros are an empty list. */
struct send_targets {
    struct send_target *first, *last;
    struct hash_table by_name;
    struct death_times death_times;
    /* Of the job, if any: */
    int64_t observe_ms;
    struct span patch;
};

/* Adds the destination of one dead or sent letter, as a replay or an edit would send it. `topic` is the operator's choice,
 * or empty. Returns why it cannot be sent, or NULL; adds nothing for a letter that goes to workers. The text is static. */
const char *engine_send_target(struct engine *e, uint64_t id, struct span topic,
                               bool has_new_payload, struct send_targets *targets);
void send_targets_release(struct send_targets *targets);
