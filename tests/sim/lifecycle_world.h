/* The world of the life cycle: letters fail and are resent in a random topology of work queues, dead-letter queues, a delay, a relay and
 * an error queue. It shares the disk, the log and crashes with the other worlds (world.h).
 *
 * It does not predict the engine's state. A ledger records the clients' actions and the messages after each step, and checks promises:
 *
 * L1 A dead or resent message ends only by an acknowledgement, an explicit removal, or a successor. A crash loses no durable message.
 * L2 A job counts a success only for a final acknowledgement, and a discard only for a removal. It misses no success, and its open letters exist.
 *    A letter is unverified only if its copy does not return. An unchanged copy for the queue that the letter has left is no success.
 * L3 A letter goes to the named queue, or by default to a queue where it failed, not to a delay that it passed.
 * L4 A resend evicts no other message. A job exceeds no limit, and waits or skips only with a reason.
 * L5 A job keeps to its rate, with bursts of at most one second.
 * L6 A masked message and its successors stay masked.
 * L7 An ordered queue has one message of a key in flight.
 * L8 Every dead letter is listed. Once the faults end, every message is acknowledged and every job ends.
 * L9 A job selects the letters of its dry run, and sends each at most once. Without `force`, it keeps to the redrive limit.
 * L10 Until a success or an operator's decision, a job that may stop sends only its sample.
 * L11 For a second, a job's message does not overtake live traffic. */
#pragma once

#include "sim/steps_int.h"

extern const struct world_kind world_of_lifecycle;

#define SECRET "4000123412341234"
#define FAN_OUT_TOPIC "events" /* to all work queues but the first */

/* Queues are indexes. The work queues come first. */
enum { WORK_QUEUES = 3, DLQ = WORK_QUEUES, PARKING_LOT, ERROR_QUEUE, DELAY, RELAY, QUEUES };
enum { NO_QUEUE = -1, ORDER_KEYS = 5, ENTRIES_MAX = 1000, TAGS_MAX = 8192, JOBS_MAX = 4096 };

struct queue_setup {
    char arguments[256], extensions[96]; /* without arguments, AMQP does not declare it */
    struct policy policy;
    int target;
    uint64_t ready_max; /* 0 = no limit */
    bool is_transient;
    bool drops; /* fresh messages may expire or overflow, here or in the next queue */
    bool was_deleted;
};

/* An unfinished or dead message. Successors share its tag. */
struct ledger_entry {
    uint64_t id, parent_id, dead_seq, bytes;
    int64_t updated_at;
    uint32_t tag, redrive_count, job;
    enum job_part job_part;
    enum state state;
    int queue, owner, origin;
    bool is_letter, is_ready, is_resent, is_masked, is_edited, has_failed;
    /* The clients' actions in the current step. */
    bool is_acknowledged, is_republished, is_removed, is_queue_deleted;
    bool may_be_passed_on; /* it was republished to a delay that may not lead back */
};

/* The delay has fanned out a retry. The engine does not show the queue where it failed. */
static inline bool is_copy_of_retry(const struct ledger_entry *letter) {
    return letter->origin == DELAY && letter->owner == letter->queue;
}

struct inventory {
    uint64_t delay_deaths; /* expiries that the delay queue has counted as deaths */
    size_t count;
    struct ledger_entry entries[ENTRIES_MAX];
};

struct job_entry {
    int to;
    uint64_t sent, fence;
    uint32_t unproven_max; /* L10; 0 = no limit */
    bool force;
    int64_t credit, credit_at; /* in millionths of a letter */
    struct job_counts counts;
    bool is_closed; /* ended, with nothing open */
};

struct lifecycle_world {
    struct queue_setup queues[QUEUES];
    int64_t retry_delay_ms; /* of the delay queue */
    bool delay_fans_out;    /* otherwise it leads to the first work queue */
    struct inventory before, after;
    uint32_t tag_count;
    struct tag_life {
        uint64_t from,
            until; /* log positions between which the engine held a message with the tag */
    } tags[TAGS_MAX];
    bool has_died_in_delay[TAGS_MAX]; /* its route did not return, or it was withdrawn */
    struct departure {
        uint64_t id;
        uint32_t job;
        int queue;
    } departures[TAGS_MAX];          /* the latest resend of each tag */
    struct job_entry jobs[JOBS_MAX]; /* by number */
    bool is_resend_step;
};

#define FOR_ENTRIES(m, inventory)                                                                  \
    for (struct ledger_entry * (m) = (inventory).entries;                                          \
         (m) < (inventory).entries + (inventory).count; (m)++)

/* -- lifecycle_topology.c ---------------------------------------------------------------------- */

struct span lifecycle_queue_name(int queue);
int lifecycle_queue_index(struct span name); /* or NO_QUEUE */
void lifecycle_create_topology(struct world *w);
/* Creates or restores the queue with its settings and bindings. */
void lifecycle_declare(struct world *w, int queue);
/* True for OK, and false if the disk is full. Any other result fails the run. */
bool lifecycle_expect(struct world *w, const char *operation, enum err result);

/* -- lifecycle_ledger.c ------------------------------------------------------------------------ */

/* Ends a step: runs the timers, and checks the promises. */
void lifecycle_audit(struct world *w);
/* Checks a recovered log that ends at `end`, and continues from its state. */
void lifecycle_recover(struct world *w, uint64_t end);
/* A new or changed job may send one letter at once. */
void lifecycle_restart_rate(struct world *w, uint32_t job);
/* True if a job of this kind over the queue may remove the message. */
bool job_removes(enum job_kind kind, int queue, const struct ledger_entry *m);
