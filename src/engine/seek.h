/* Seeking: resetting a queue's backlog to a time or to a snapshot. The rules of engine/engine.h apply.
 *
 * K1 Messages before the target are discarded. The others become pending, if the queue or an archive of its topic
 *    (engine/archive.h) still has them.
 * K2 A message is restored as a new message with the old publish id and creation time, in the frame that removes the old one.
 *    So it is counted as accepted again, and no earlier receipt fits it.
 * K3 A seek neither removes nor repeats a dead letter that the queue stores, or one that was redriven and has not succeeded.
 * K4 A seek is not atomic, but repeating an interrupted one completes it. It ignores messages that arrive after its start.
 * K5 The queue delivers nothing during a seek, so that each key restarts in order.
 * K6 A resend only adds messages. It leaves the unfinished ones as they are, and fails rather than overflow the queue.
 * K7 A dry run counts what the seek would do. It writes nothing, and does not stop deliveries. */
#pragma once

#include "base/err.h"
#include "model/triage.h"

struct engine;
struct seek;

struct seek_request {
    struct span queue;
    struct span snapshot; /* the name of its queue; empty selects `time` */
    int64_t time;         /* of the first message to deliver */
    bool
        ignores_succeeded; /* with `time`: restore only messages within the retention of the topic */
    bool is_resend, is_dry_run;
    uint64_t
        id; /* of the only message to resend, or its publish id; 0 selects `snapshot` or `time` */
    bool has_tag;
    uint64_t tag;   /* of the webhook-id that `id` comes from (model/webhook_id.h) */
    uint64_t fence; /* from a dry run, after which no new message is discarded; 0 = none */
    struct act act;
};

struct seek_progress {
    uint64_t discarded, restored;
    uint64_t
        fitting; /* in the dry run of a resend: how many of the restored messages the queue has room for */
    bool is_done;
    uint64_t fence;
    /* Once a seek to a time is done: retention has kept every message that was created from then on. */
    int64_t retained_from;
    bool is_partial; /* the seek's time is before that, and messages have in fact been removed */
};

/* Changes nothing yet. The caller frees the result. ERR_NO_QUEUE (also for the snapshot), ERR_IN_USE (the queue is in a
 * seek, or a snapshot of it is being created), ERR_REFUSED (the snapshot is of another topic),
 * ERR_WRONG_STATE (a resend into a queue whose length limit drops messages without a dead letter). */
enum err engine_seek_begin(struct engine *e, int64_t now, const struct seek_request *r,
                           struct seek **ret) MUST_CHECK;
/* Does a bounded amount of work. *ret has the totals so far, also after an error, which ends the seek: ERR_NO_QUEUE,
 * ERR_QUEUE_FULL, ERR_TOO_LARGE, ERR_DISK_FULL, ERR_MEMORY_FULL; with `id`, also ERR_NO_MESSAGE (it is not retained) and
 * ERR_WRONG_STATE (it has not succeeded). */
enum err engine_seek_step(struct seek *s, int64_t now, struct seek_progress *ret) MUST_CHECK;
/* Resumes deliveries. Accepts NULL. */
void engine_seek_free(struct seek *s);
