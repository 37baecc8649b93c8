/* Replaces the origin and the error of a source's stored dead letters, and moves them to the matching causes. Their
 * content, times and counts stay, and no death is counted. Loop thread. */
#pragma once

#include "engine/engine.h"
#include "engine/sources.h"

struct remap {
    bool is_dry_run; /* only counts */
    /* Progress; zero at first. */
    uint64_t examined, changed;
    uint64_t skipped; /* would change, but a job has selected them, or they no longer fit a frame */
    bool is_done;
    uint64_t cursor;
};

/* Reads a letter again. Only the provenance, the error texts and the fingerprint of the result are used, until the next
 * call. NULL leaves the letter alone. It must not call the engine. */
struct remap_reader {
    const struct source_item *(*read)(void *ctx, const struct message_view *m);
    void *ctx;
};

/* Remaps some of the queue's dead letters; call it until `is_done`. ERR_NO_QUEUE, ERR_DISK_FULL. */
enum err engine_remap_some(struct engine *e, int64_t now, struct span queue, const struct act *act,
                           struct remap_reader reader, struct remap *r) MUST_CHECK;
