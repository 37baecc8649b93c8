/* Checkpoints let a start skip most of the log (src/log/README.md#checkpoints). A checkpoint is only a
 * cache: without a usable one, recovery reads the whole log. Loop thread, except checkpointer_work. */
#pragma once

#include "log/log.h"

struct engine;

/* -- recovery (load.c) ------------------------------------------------------------------------- */

struct checkpoint_use {
    uint64_t begin;      /* the log was read from this position; 0 = no checkpoint was used */
    uint64_t file_bytes; /* of the checkpoint that was used */
    const char *problem; /* why an existing checkpoint was not used, or NULL */
};

/* Like log_open for an empty engine, but starts at the checkpoint if that is usable, and otherwise removes
 * it. `reader` must pass each record to engine_reader; it also gets the checkpoint's records. */
enum err checkpoint_open_log(struct engine *e, const struct log_config *config,
                             const struct log_reader *reader, struct log **ret_log,
                             struct log_findings *ret_findings,
                             struct log_trouble *ret_trouble) MUST_CHECK;
/* Recovers an empty engine from the checkpoint and the log after it, and changes no file. If there is no
 * usable checkpoint, the engine stays empty. */
void checkpoint_check(struct engine *e, const struct log_config *config);
/* The outcome of either. */
struct checkpoint_use checkpoint_use(const struct engine *e);

/* -- writing (checkpointer.c) ------------------------------------------------------------------ */

struct checkpointer;

struct checkpointer *checkpointer_new(struct engine *e, struct log *log);
/* Abandons an unfinished checkpoint. No work may be outstanding. NULL is fine. */
void checkpointer_free(struct checkpointer *c);

enum checkpointer_next {
    CHECKPOINTER_WAIT,  /* call again after the next commit, or in a second */
    CHECKPOINTER_AGAIN, /* call again in the next turn */
    CHECKPOINTER_WORK,  /* call checkpointer_work before the next turn */
};
/* Starts a checkpoint when one is due, and does a bounded step. Call it between operations. `now` is on a
 * monotonic clock. */
enum checkpointer_next checkpointer_turn(struct checkpointer *c, int64_t now);
/* The blocking file calls. Any thread; no other function of `c` may run meanwhile. */
void checkpointer_work(struct checkpointer *c);

struct checkpointer_stats {
    uint64_t written, failed; /* checkpoints */
    uint64_t file_bytes;      /* of the current one */
    int error;                /* errno of the last failure */
};
struct checkpointer_stats checkpointer_stats(const struct checkpointer *c);

/* For tests: starts a checkpoint even if none is due, and visits and writes only `step_objects` in
 * each turn. */
void checkpointer_force(struct checkpointer *c, unsigned step_objects);
