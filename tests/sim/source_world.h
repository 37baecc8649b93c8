/* The world of sources: the engine collects dead letters from a model broker and redrives them there. It shares the disk,
 * the log and crashes with the other worlds (world.h), and plays the part of src/sources/ itself.
 *
 * It does not predict the engine's state. A ledger outside the engine records what the broker and the consumer saw, and
 * the checks are the promises of docs/sources/overview.md:
 *
 * P1 A message is processed, in the broker, or held by the engine. Only the end of `keep_sent_seconds` may lose one.
 * P2 No letter follows a sample until the consumer has taken the sample, unless the operator overrides that.
 *    An adaptive job may continue with other topics once a part of it was taken.
 * P3 A job's letters of one topic and key reach the broker in the order of their origins.
 * P4 A refused letter keeps its cause, its error and its redrive count.
 * P5 A crash repeats only the rounds in progress, and a repeat is announced.
 * P6 A letter keeps its message and its first origin.
 * P7 Nothing is sent for a job or a source that is paused.
 * P8 Once the faults end, every message is processed, and no letter or job stays open.
 * P9 A letter that follows a sample stays open until the consumer takes it, unless the operator overrides that, cancels
 *    the job or removes the source. A duplicate may close earlier with the letter that was sent, but only as unverified.
 * P10 If a job's letters show how long they took to die, none counts as proven while it waits for the consumer's own retry.
 * P11 A letter is a duplicate only if its record was sent. It counts as not returned only if the letter that its job sent for the record
 *     does. */
#pragma once

#include "engine/lanes.h"
#include "sim/steps_int.h"

extern const struct world_kind world_of_sources;

#define SOURCE_NAME span_str("orders")

enum {
    TOPICS = 3,
    DEAD_TOPIC = TOPICS, /* the index of the broker's dead-letter queue */
    KEYS = 4,            /* 0: no key */
    BROKER_RECORDS_MAX = 1024,
    SENDERS = 4,
    SAMPLE_MAX = 4,
    DUPLICATES_MAX = 32, /* the newest are checked */
    OBSERVE_MS = 3000,
    RETRY_MAX_MS = 600000,
    KEEP_SENT_SECONDS = 300,
    LEDGER_MESSAGES = 4096,
    LEDGER_LETTERS = 32768,
    LEDGER_JOBS = 1024,
    LEDGER_SENDS = 32768, /* the newest are kept */
    LETTERS_HELD_MAX = 4096,
};

/* -- the broker -------------------------------------------------------------------------------- */

struct broker_record {
    uint32_t tag;         /* of the message; its key follows from it */
    uint32_t edit;        /* with the tag, the payload */
    uint32_t serial;      /* the broker's id */
    int topic;            /* where it was published, or where it failed */
    int64_t offset;       /* in that topic; -1: the dead letter does not say */
    int64_t published_at; /* 0: the dead letter does not say */
    struct redrive_mark mark;
    /* In the dead-letter queue: */
    uint32_t failed_serial; /* 0: the dead letter does not say */
    int64_t died_at;
    uint64_t stored_end; /* the log position after which it is acknowledged; 0: not delivered */
};

struct broker_topic {
    bool is_missing, is_down, is_stalled;
    int64_t next_offset;
    uint64_t cleared_step; /* when it last lost its records */
    size_t count;
    struct broker_record records[BROKER_RECORDS_MAX];
};

/* -- the ledger -------------------------------------------------------------------------------- */

struct ledger_message {
    bool is_processed, is_expired;
    bool is_in_broker, is_held; /* during a check */
    int64_t sent_at;            /* when the broker last accepted it from the engine */
    uint64_t attended_step;     /* when the consumer last took it, or the engine collected it */
};

/* A confirmed send of a letter that was no duplicate. */
struct ledger_send {
    struct hash128 record; /* as in struct round_letter */
    struct redrive_mark mark;
    uint32_t job, tag, edit;
    int64_t offset;
};

/* A letter that has been in a round. */
struct ledger_letter {
    uint32_t tag;
    int64_t offset;
    /* Its latest arrival at the broker. */
    uint32_t job, serial;
    uint16_t arrived_count;
    /* Its latest confirmation. */
    uint16_t confirmed_count;
    uint64_t confirmed_end;
    bool is_duplicate;
};

struct ledger_job {
    uint64_t start_step;
    uint32_t sample;
    bool is_return, is_overridden, has_passed, was_full_at_pass;
    uint64_t passed_end; /* the log position after its pass, or 0 */
    bool lacks_time;     /* one of its cohorts had no time to die */
    size_t count;
    struct sample_letter {
        uint64_t id, step;
        uint64_t topic; /* a hash */
        uint32_t tag;
        bool is_duplicate, is_sent;
        bool is_after_pass; /* it only fills a place: the job does not wait for it */
    } letters[SAMPLE_MAX];
    int64_t offsets[TOPICS + 1][KEYS]; /* the highest that has arrived */
    bool
        had_turn[LEDGER_MESSAGES]; /* it arrived or was refused, so a further attempt may be late */
    uint64_t outcomes_end[TOPICS + 1]; /* the log position after the lane's last confirmation */
};

/* -- the runner; lost in a crash --------------------------------------------------------------- */

struct sender {
    enum { SENDER_IDLE, SENDER_SENDING, SENDER_ANSWERED } state;
    struct send_round round;
    int topic;
    size_t count;
    struct delivery {
        struct broker_record record;
        uint64_t cause;
        bool has_error;
        char id[16];
    } deliveries[LETTERS_HELD_MAX];
};

struct source_world {
    struct broker_topic topics[TOPICS + 1];
    /* The consumer settles a failing record at once, and dead-letters it after one more attempt. */
    int64_t retry_ms;            /* 0: without that attempt */
    struct broker_topic retries; /* by `died_at` */
    bool hides_times;            /* dead letters lack `published_at` */
    uint32_t serials, edits;
    unsigned failure_percent; /* of the consumer */
    bool is_healed;

    uint32_t message_count; /* tags start at 1 */
    struct ledger_message messages[LEDGER_MESSAGES];
    struct ledger_letter letters[LEDGER_LETTERS];
    struct ledger_job jobs[LEDGER_JOBS]; /* by number; 0: replays and edits */
    struct ledger_send sends[LEDGER_SENDS];
    size_t send_count;
    struct ledger_duplicate {
        struct redrive_mark mark, sent;
    } duplicates[DUPLICATES_MAX];
    size_t duplicate_count;

    struct sender senders[SENDERS];
    bool is_closing; /* its source was removed */
};

/* -- source_broker.c --------------------------------------------------------------------------- */

unsigned record_key(const struct broker_record *r);
struct span topic_name(int topic);
int topic_index(struct world *w, struct span name);
/* The text is valid until the next call. */
struct span record_payload(const struct broker_record *r);
/* Only the tag and the edit are set. */
struct broker_record record_of_payload(struct world *w, struct span payload);
/* Returns the record as the broker stores it. */
struct broker_record record_append(struct world *w, int topic, struct broker_record r);
void record_remove(struct broker_topic *t, size_t index);
void step_produce(struct world *w);
void step_consume(struct world *w);
void broker_finish_retries(struct world *w);
void step_broker_fault(struct world *w);

/* -- source_runner.c --------------------------------------------------------------------------- */

void step_collect(struct world *w);
void step_send(struct world *w); /* the next stage of one sender */
void step_observe(struct world *w);
void step_pass_time(struct world *w);
void runner_acknowledge(struct world *w, uint64_t durable);
/* Call it after anything that may have changed a letter of a sample. */
void runner_follow_samples(struct world *w, bool has_collected);
/* After a crash that kept the log up to `end`: a job that has lost the pass of its sample is sampling again. */
void runner_forget_lost_passes(struct world *w, uint64_t end);
void runner_abandon(struct world *w);

/* -- source_steps.c ---------------------------------------------------------------------------- */

void source_world_add_source(struct world *w);
void source_world_step(struct world *w);
void source_world_heal(struct world *w);

/* -- source_world.c ---------------------------------------------------------------------------- */

/* Fails unless the result is OK or a full disk. True if it is OK. */
bool source_expect(struct world *w, const char *operation, enum err result);
/* The ids of the queue's messages in a state, or in any but discarded for -1. Valid until the next call. */
size_t source_list(struct world *w, int state, const uint64_t **ret_ids);
/* Checks P1, and returns the number of messages that still have to be processed. */
unsigned source_check_ledger(struct world *w);
