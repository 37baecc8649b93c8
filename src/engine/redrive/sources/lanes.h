/* The tables of engine/lanes.h, and their use by redrives. */
#pragma once

#include "base/hash_table.h"
#include "engine/store/context.h"

#include <sys/queue.h>

#define ROUND_LETTERS_MAX 2000

struct lane_letter {
    struct hash_link by_id; /* first; its hash is the id */
    TAILQ_ENTRY(lane_letter) link;
    struct send_lane *lane;
    uint64_t id;
    uint16_t redrive_count;
    uint64_t position;    /* it waits until the log is durable up to here */
    uint64_t key, record; /* hashes; 0: none, or not read yet */
    int64_t retry_at, backoff_ms;
    bool is_in_flight, may_be_repeat, is_withdrawn, is_forced;
};

struct send_lane {
    struct hash_link by_name; /* first; its hash is that of the topic */
    TAILQ_ENTRY(send_lane) link;
    TAILQ_HEAD(lane_letter_list, lane_letter) letters;
    uint32_t job;
    struct span topic;
    char *texts;
    size_t count, failed; /* letters; those with a backoff */
    unsigned rounds;      /* in progress */
    int64_t round_began_at, retry_at, backoff_ms;
    int64_t idle_until;        /* none of its letters could go */
    uint64_t position;         /* after its last outcomes */
    size_t round_max, key_max; /* letters in the next round, and of one key */
    char *error;               /* the latest, or NULL */
    char *obstacle;            /* of the latest round, or NULL */
    int64_t full_at;           /* since then, no round has found room; or 0 */
};

struct source_lanes {
    struct source_lanes *next;
    uint64_t queue;                         /* number */
    TAILQ_HEAD(lane_list, send_lane) lanes; /* in the order of their turns */
    struct hash_table by_name, by_id;
    uint64_t prefetched;  /* the arrival up to which unsent letters have been prefetched */
    bool is_loaded;       /* the lanes have the letters from before the start */
    bool has_withdrawals; /* some may have been postponed */
};

struct source_lanes *lanes_of(struct engine *e, const struct queue *q);
struct send_lane *lane_find(const struct source_lanes *all, uint32_t job, struct span topic);
struct lane_letter *lane_letter_find(const struct source_lanes *all, uint64_t id);
/* NULL if the letter no longer awaits this send. */
const struct slot *lane_letter_slot(const struct engine *e, const struct lane_letter *l);
void lane_letter_remove(struct source_lanes *all, struct lane_letter *l);
/* Frees the lane if it has neither letters nor rounds. */
void lane_prune(struct source_lanes *all, struct send_lane *lane);
/* Withdraws the marked letters that are not in flight. */
enum err lanes_withdraw_marked(struct engine *e, int64_t now, struct source_lanes *all) MUST_CHECK;

/* False while the letters that were unsent at the start are being prefetched. `q` may be NULL. */
bool lanes_are_ready(struct engine *e, const struct queue *q);
/* Call after a message was redriven. Ignores one that goes to workers. */
void lanes_add(struct engine *e, uint64_t id, bool is_forced);
bool lane_has_room(struct engine *e, const struct job *j, struct span topic);
uint64_t lanes_count(const struct engine *e, uint32_t job);
/* Only those in lanes whose last round failed entirely. */
uint64_t lanes_count_failing(const struct engine *e, uint32_t job);
/* Why one of the job's lanes waits for room, or NULL. Valid until the next round ends. */
const char *lanes_obstacle(const struct engine *e, uint32_t job);
/* Makes the unsent letters of a job (0: all) dead again. Those in flight, and after ERR_DISK_FULL the rest, follow later. */
enum err lanes_withdraw(struct engine *e, int64_t now, const struct queue *q,
                        uint32_t job) MUST_CHECK;
void lanes_free(struct engine *e);
