/* The world of subscriptions: one topic with filtered subscriptions, seeks, snapshots, topic retention and a queue that
 * pushes. It shares the disk, the log and crashes with the other worlds (world.h), but its disk never fills up.
 *
 * The model is small enough to copy. An operation updates `live` in the order of the engine's frames, and takes a
 * checkpoint after each. After a crash the engine must equal the last checkpoint of the operations that are on disk, or a
 * checkpoint of the next one. */
#pragma once

#include "sim/world.h"

extern const struct world_kind world_of_subscriptions;

enum { Q_PLAIN, Q_ORDERED, Q_PUSH, Q_RETENTION, Q_SNAPSHOT_A, Q_SNAPSHOT_B, Q_COUNT };
enum { SUBSCRIPTIONS = Q_RETENTION };

enum {
    COPIES_MAX = 1024,
    LEASES_MAX = 16,
    ATTEMPTS = 3,
    BACKOFF_MS = 1000,
    SUCCEEDED_MAX = 6,
    RETENTION_MS = 60000,
    HOUR_MS = 3600000,
};

/* A message in one queue. */
struct message_copy {
    uint64_t id, publish_id;
    int64_t created_at, due_at, expires_at;
    uint32_t tag; /* the payload, from which the headers and the key follow */
    uint32_t deliveries;
    uint8_t queue, state, failures;
    bool has_died;
};

struct subscription_state {
    struct subscription_queue {
        uint32_t serial; /* 0 = it does not exist */
        unsigned filter;
        bool is_push, is_paused;
        bool is_unbound; /* the rest is for snapshots */
        bool is_complete;
        uint32_t first_tag;
        int64_t expires_at;
    } queues[Q_COUNT];
    uint64_t next_id;
    size_t count;
    struct message_copy copies[COPIES_MAX]; /* by id; checkpoints allocate only `count` */
};

struct checkpoint {
    struct subscription_state *state;
    uint64_t end;    /* of its operation in the log */
    int64_t tick_at; /* 0 unless that is a tick, whose frames are in the engine's own order */
};

/* A message that a worker or a webhook call holds. */
struct lease {
    uint64_t id, position; /* a call starts when its claim is durable */
    uint32_t delivery;
    int queue;
    bool is_call;
};

struct model_seek {
    struct seek *handle; /* NULL = none */
    int archive;         /* -1 = none */
    uint32_t archive_serial;
    int64_t time, restores_from;
    uint64_t fence;
    unsigned phase;
    uint64_t discarded, restored;
    size_t listed_count, present_count;
    uint32_t listed[COPIES_MAX], present[COPIES_MAX]; /* tags */
};

struct subscription_world {
    struct subscription_state live;
    struct checkpoint *checkpoints; /* the first is durable */
    size_t checkpoint_count, checkpoint_cap;
    uint32_t serials;
    /* Lost in a crash: */
    struct lease leases[LEASES_MAX];
    size_t lease_count;
    int64_t held_until; /* by Retry-After */
    struct model_seek seeks[SUBSCRIPTIONS];
    struct snapshot_build *build;
    int build_source, build_target;
    uint32_t build_serial;
    uint64_t build_fence;
    int64_t build_began_at;
};

/* -- subscription_world.c ---------------------------------------------------------------------- */

extern const struct act sim_act;
struct span subscription_queue_name(int queue);
void subscription_expect(struct world *w, const char *operation, enum err got, enum err want);
/* Records `live` as the state after a frame of the operation that has just run. */
void subscription_checkpoint(struct world *w);
/* The same for an operation of several frames that the model does not tell apart, which is made durable at once. */
void subscription_commit(struct world *w);
void subscription_compare(struct world *w);
void subscription_tick(struct world *w);

struct message_copy *copy_find(struct subscription_state *s, int queue, uint64_t id);
/* Adds a pending copy with the next id. */
void copy_add(struct subscription_state *s, int64_t now, int queue, struct message_copy of);
void copy_remove(struct subscription_state *s, struct message_copy *c);
void queue_forget(struct subscription_state *s, int queue);
static inline bool copy_is_unfinished(const struct message_copy *c) {
    return c->state == STATE_PENDING || c->state == STATE_PROCESSING;
}

/* -- subscription_steps.c ---------------------------------------------------------------------- */

bool filter_accepts(unsigned filter, uint32_t tag);
void subscription_create_all(struct world *w);
void subscription_step(struct world *w);
void subscription_settle_all(struct world *w);

/* -- subscription_seeks.c ---------------------------------------------------------------------- */

/* Each starts its operation, or does its next step. */
void step_seek(struct world *w);
void step_snapshot(struct world *w);
void step_archives(struct world *w); /* deletes a snapshot, or switches the retention */
void seeks_abandon(struct world *w);
