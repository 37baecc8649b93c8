/* Rebuilds a consistent state from a log with gaps, and writes it to an empty log.
 *
 * Records are after-images, so the newest intact record of each object is its best known state.
 * Replay (salvage_replay.c) infers the lost changes that later records depend on. Writing
 * (salvage_write.c) resolves dangling references and recounts totals. One thread. */
#pragma once

#include "log/log.h"

struct engine;
struct salvage;

/* What the number of a finding refers to. */
enum salvage_finding {
    SALVAGE_LOST,          /* a message that is not known to have finished */
    SALVAGE_REDELIVERED,   /* a recovered message whose completion may be among the lost records */
    SALVAGE_OUTDATED,      /* the same for a dead or discarded message and any change to it */
    SALVAGE_QUEUE_LOST,    /* a queue whose name and policy are lost */
    SALVAGE_QUEUE_RENAMED, /* a deleted queue that is kept under another name */
    SALVAGE_UNACCOUNTED,   /* a count of messages that was added to the queue's discarded total */
    SALVAGE_GROUP_LOST,
    SALVAGE_JOB_LOST,
    SALVAGE_JOB_PAUSED,
    SALVAGE_JOB_CANCELLED,
    SALVAGE_EXCHANGE_LOST,
    SALVAGE_TOKENS_REVOKED, /* a count of named tokens */
    SALVAGE_AUDIT_LOST,
};

struct salvage_io {
    void *ctx;
    /* Reads again a record that was passed to salvage_record. */
    bool (*read)(void *ctx, uint64_t position, struct buf *out, struct log_record *ret);
    /* Writes the records appended to the new log. */
    bool (*flush)(void *ctx);
    /* Numbers of one kind and queue come together. `queue` is empty when unknown or irrelevant. */
    void (*report)(void *ctx, enum salvage_finding kind, struct span queue, uint64_t number);
};

struct salvage *salvage_new(const struct salvage_io *io);
void salvage_free(struct salvage *v);

/* An intact record, in log order. ERR_CORRUPT when this version cannot decode it. */
enum err salvage_record(struct salvage *v, const struct log_record *r) MUST_CHECK;
/* A record of which only the meta is intact. */
void salvage_record_meta(struct salvage *v, const struct log_record *r);
/* A part of the log whose records are lost. */
void salvage_gap(struct salvage *v, uint64_t position, uint64_t bytes);

/* Writes the state to an engine attached to an empty log. False when a read or flush has failed. */
bool salvage_write(struct salvage *v, struct engine *to, int64_t now) MUST_CHECK;
