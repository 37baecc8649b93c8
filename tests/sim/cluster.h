/* The world of several nodes that keep one log: each a struct replica on a disk and clocks of its own, over one partition, all in one
 * thread. The program is cluster_sim.c; what must hold is checked in cluster_checks.c.
 *
 * What can go wrong with such a log, and what brings it about here:
 *
 *   an old leader's batch lands before a claim, after it, long after    processes end, freeze, are cut off; cluster_partition.c: line_free
 *   two claims at once; one that is late, or comes twice                the same, where producers are not idempotent
 *   an acknowledgement is lost; batch 5 lands without batch 4           the same: nodes see no acknowledgements at all
 *   offsets are missing (markers of transactions)                       store
 *   the partition stalls while the leader lives                         stall; cluster_settle: nobody else leads afterwards
 *   a node can't write, or not read, or neither                         cut_off
 *   the leader freezes, also between the check of its lease and answer  freeze; load_answer
 *   clocks jump, or are 1 % fast; a machine sleeps                      jump_clock; member_init; freeze
 *   a crash before and after each file call, sending, reading, answer   die_writing, end; saving and opening among them
 *   the local log is ahead of the topic, others wrote something else    end, with writes under way
 *   power fails at a node that wrote several batches and synced once    the same
 *   a frame in parts, whose sender ends in between                      send_in_parts
 *   trimming while a new node reads; by who leads no more               lose_disk; nodes that were away; small segments
 *   a leader is deposed while it cleans                                 the same
 *   the topic is made anew; Kafka loses what it acknowledged            cluster_losses.c
 *   a leader hands over, perhaps to nobody                              hand_over
 *   the disk is full, or fails                                          fill_disk, fail_calls
 *   a sync does not finish; disks are slow; an empty node is small      hang_disk; cluster_disks.c
 *   Kafka refuses writes; another program writes to the topic           refuse_writes, write_foreign
 *   a node joins, is absent through restarts, is removed, returns       cluster_membership.c
 *   a lost tail, retention, an interrupted init, a duplicate name       cluster_scenarios.c
 *
 * Not here: a claim against a living leader (there is none), other sizes of segments (test_judge.c), records over the size limit (frames go
 * in parts), nodes of several versions (test_postmark.c, test_log_shared.c). */
#pragma once

#include "base/clock.h"
#include "base/rng.h"
#include "replica/replica.h"
#include "sim/cluster_partition.h"
#include "sim/crash_io.h"

#include <stdbool.h>

#define MEMBERS 3
#define CLUSTER_RING 60
#define CLUSTER_LINE 200
#define REQUESTS_MAX 32
#define HELD_MAX 64
#define QUEUES 3

enum cluster_control {
    BROKEN_NOTHING,
    BROKEN_DATA_OF_ANYBODY,   /* J2: whoever leads or led */
    BROKEN_DATA_ANYWHERE,     /* J2: behind a gap */
    BROKEN_CLAIM_UNREAD,      /* J3 */
    BROKEN_LEADS_UNREAD,      /* N1 */
    BROKEN_CLAIM_AT_ONCE,     /* N2 */
    BROKEN_LEASE_FORGOTTEN,   /* N3 */
    BROKEN_RESIGNED_ANSWERS,  /* N3 */
    BROKEN_DEPOSED_REMEMBERS, /* N4 */
    BROKEN_GAP_IGNORED,       /* N5 */
    BROKEN_SAVED_EARLY,       /* R1: before the log is on disk */
    BROKEN_CLEANED_EARLY,     /* R1: before that is saved */
    BROKEN_TRIMMED_EARLY,     /* the topic, before the segments are cleaned */
    BROKEN_ANSWERS_UNREAD,    /* R2 */
    BROKEN_ANSWERS_UNSYNCED,  /* R2 */
    /* Each of these is found by a scenario of cluster_disks.c. */
    BROKEN_HUNG_LEADS,      /* N8 */
    BROKEN_HUNG_CLAIMS,     /* N8 */
    BROKEN_SLOW_SUCCEEDS,   /* N8 */
    BROKEN_OBSOLETE_LOADED, /* R5 */
    /* Each of these is found by the scenario of cluster_membership.c. */
    BROKEN_OLD_REPORTS_COUNT, /* M2 */
    BROKEN_MEMBERS_UNSTORED,  /* M1 */
    BROKEN_COUNT,
};

/* Shared with the process that started the seed. */
struct cluster_report {
    uint64_t step, steps, answers, reads, wins, crashes, anew, cleaned, trims, compared, checksum;
    uint64_t ring_count;
    char ring[CLUSTER_RING][CLUSTER_LINE];
    char text[512];
};

/* Bytes of the log whose writer was told that they are there. */
struct told {
    uint64_t begin, end, sum;
};

/* A client's request at a node. */
struct request {
    bool is_done;        /* the verb has run */
    bool is_checked;     /* it may be answered; the node froze just then */
    struct told known;   /* the newest answer that anybody had when it was sent */
    uint64_t begin, end; /* of the log, before and after the verb */
};

/* How far the log's thread is with a batch. */
enum member_batch { BATCH_NONE, BATCH_TAKEN, BATCH_WRITTEN };

/* A leader that hands over: it takes nothing more, and resigns when all it has counts. */
enum member_leaves { LEAVES_NOT, LEAVES_SOON, LEAVES_NOW };

struct member {
    struct cluster *c;
    int number;
    struct crash_io *disk;
    bool is_up, leads, has_begun;
    struct replica replica;
    struct engine *engine;
    struct checkpointer *checkpointer; /* or NULL */
    struct rng checkpoint_rng;
    enum member_batch batch;
    int64_t frozen_until, starts_at;
    int64_t hung_until;                 /* no batch finishes before then */
    int64_t batch_ms, taken_at;         /* how long a batch takes at least, and when it was taken */
    int64_t bytes_max;                  /* data-max-bytes */
    bool awaits_disk;                   /* to restart */
    int64_t boot_ms, boot_ppm, wall_ms; /* its clocks beside the true time */
    struct steady_clock steady;
    enum member_leaves leaves;
    int64_t left_at, fills_until;
    unsigned failures; /* times that it stopped with an error */
    bool may_stop;     /* a file call fails: that is a reason to stop */
    struct request requests[REQUESTS_MAX];
    size_t request_count;
};

/* A message that a worker has. */
struct held {
    int queue;
    uint64_t id;
};

struct cluster {
    struct rng rng;
    int64_t now; /* true time, in ms */
    struct partition partition;
    struct member members[MEMBERS];
    struct member witness; /* reads all at once, without any fault, and never leads */
    struct told newest;    /* the newest answer */
    struct held held[HELD_MAX];
    size_t held_count;
    enum cluster_control control;
    bool trace, is_calm; /* calm: no faults any more */
    bool pauses_compaction;
    bool has_lost; /* the partition has lost what was acknowledged: nodes may stop, and say so */
    struct cluster_report *report;
};

__attribute__((format(printf, 2, 3))) void cluster_note(struct cluster *c, const char *format, ...);
_Noreturn __attribute__((format(printf, 2, 3))) void cluster_fail(struct cluster *c,
                                                                  const char *format, ...);
/* True once in n times. */
void cluster_begin_log(struct cluster *c, uint64_t init_end); /* what `nixie cluster init` writes */
void cluster_work(struct cluster *c);                         /* a moment for all nodes */
bool cluster_chance(struct cluster *c, uint64_t n);

/* -- the whole (cluster_world.c) ------------------------------------------------------------------ */

struct cluster *cluster_world_new(uint64_t seed, enum cluster_control control, bool trace,
                                  struct cluster_report *report);
void cluster_world_free(struct cluster *c);
void cluster_step(struct cluster *c);
/* All faults end: one has to lead soon, and all have to come to the same. */
void cluster_settle(struct cluster *c);
/* Runs until one node leads and all have the same log; fails after `max_ms`. */
void cluster_converge(struct cluster *c, int64_t max_ms);
struct member *cluster_active_leader(struct cluster *c); /* NULL if no node may answer */
/* Checks failover, then runs one accident of cluster_scenarios.c. */
void cluster_run_scenario(struct cluster *c, uint64_t seed);

/* -- scenarios (cluster_scenarios.c, cluster_disks.c) -------------------------------------------- */

void scenario_run_for(struct cluster *c, int64_t ms);
void scenario_stop(struct member *m);
/* Starts it with an empty disk. */
void scenario_replace_machine(struct member *m);
/* Enqueues messages into a queue that the random load does not use, until each is acknowledged. */
void scenario_keep(struct cluster *c, size_t count, size_t bytes);
/* Receives and completes all of those messages. */
void scenario_consume(struct cluster *c, size_t expected);

void scenario_hung_leader(struct cluster *c);
void scenario_slow_disks(struct cluster *c);
void scenario_empty_node(struct cluster *c);

/* -- members (cluster_membership.c) -------------------------------------------------------------- */

void scenario_membership(struct cluster *c);
/* What the server does on a leader, and an operator who now and then tries to remove any node. */
void membership_turn(struct member *leader);
/* Waits until every node shows exactly the regular nodes as members, all of them live. */
void membership_check_complete(struct cluster *c);

/* -- a node and its owner (cluster_member.c) ----------------------------------------------------- */

void member_init(struct member *m, struct cluster *c, int number);
void member_release(struct member *m);
void member_open(struct member *m);
/* The process ends; power: the machine, too. */
void member_crash(struct member *m, bool power);
void member_turn(struct member *m);
/* A step of the log's thread. */
void member_write(struct member *m);
int member_count_files(const struct member *m, const char *prefix);
bool member_is_awake(const struct member *m);
int64_t member_time(struct member *m); /* as its engine gets it */

/* -- what fails (cluster_faults.c) --------------------------------------------------------------- */

void fault_any(struct cluster *c, struct member *m);
void faults_end(struct cluster *c);

/* -- what Kafka never does (cluster_losses.c) ---------------------------------------------------- */

/* The partition loses records, or is made anew. Whoever goes on has to have what is there now. */
void cluster_lose(struct cluster *c);

/* -- damaged bytes (cluster_repair.c) ------------------------------------------------------------ */

/* On a cluster that has converged. */
void cluster_check_repair(struct cluster *c, uint64_t seed);

/* -- rules broken on purpose (cluster_controls.c) ------------------------------------------------ */

void control_record(void *ctx, struct carried *record); /* ctx: the member that reads it */
void control_turn(struct member *m);
bool control_leads_unread(struct member *m); /* it takes its claim for won */
uint64_t control_durable(const struct member *m);

/* -- clients (cluster_load.c) -------------------------------------------------------------------- */

void load_send(struct member *m);
extern bool load_has_schedule; /* the option --schedule */
/* After a leader's tick. */
void load_check_schedule(struct member *m, int64_t now);
void load_serve(struct member *m);  /* runs what has arrived */
void load_answer(struct member *m); /* what may be answered */

/* -- what must hold (cluster_checks.c) ------------------------------------------------------------- */

void check_answer(struct member *m, const struct request *r);
/* The log of a node that has read and written all is that of the witness. */
void check_bytes(struct cluster *c, const struct member *m);
/* Engines that have read equally far hold the same. */
void check_same(struct cluster *c, const struct member *m);
