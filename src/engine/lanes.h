/* Unsent letters wait in lanes, one for each job and destination, and go to the broker in rounds.
 *
 * L1 A letter is sent only when its redrive is durable, and a round begins only when the lane's earlier outcomes are.
 *    A crash therefore repeats only the rounds in progress.
 * L2 A letter is not sent while an earlier one of its lane and key is in flight or waits for a retry.
 * L3 The lanes of one destination send in the order of their redrives, except those that are paused, failing or hung.
 * L4 Lanes are not durable. They are rebuilt from the unsent letters, in the order of their origins. */
#pragma once

#include "base/hash.h"
#include "model/message.h"
#include "model/source_record.h"

struct engine;

enum round_outcome {
    ROUND_UNTRIED,
    ROUND_FAILED,  /* it is sent again after a delay */
    ROUND_REFUSED, /* it becomes the dead letter that it was */
    ROUND_SENT,
};

struct round_letter {
    struct redrive_mark mark;
    uint32_t attempt;   /* for redrive_mark_add_attempt */
    bool may_be_repeat; /* an earlier attempt may have reached the broker */
    bool is_forced;     /* by its job, replay or edit. A restart forgets that for the last two */
    bool
        is_duplicate; /* another letter of the same record was sent: report it as sent without sending it */
    struct hash128 record; /* all zero if it has no identity */

    /* Set by the sender. */
    enum round_outcome outcome;
    bool is_deferred;   /* failed: the broker certainly did not store it */
    struct span text;   /* sent: the broker's id, or empty; otherwise the error. UTF-8 */
    uint64_t digest;    /* sent: as in struct source_item */
    int64_t observe_ms; /* sent: until it counts as not returned */
};

struct send_round {
    uint32_t job; /* 0: replays and edits */
    struct span topic;
    bool is_return;
    bool is_sample, awaits_proof; /* of its job */
    int64_t began_at;             /* on the request's clock */
    int64_t death_ms; /* death_times_estimate_ms of its job; -1 without one, or after its sample */
    int64_t observe_ms; /* the setting of its job, or 0 */
    struct span
        obstacle; /* set by the sender: why the destination has no room for untried letters; UTF-8 */
    struct round_letter *letters;
    size_t count, recorded;
    bool is_ending;
    char *texts;
};

struct round_request {
    int64_t clock_ms; /* a monotonic clock, for delays */
    uint64_t durable; /* the log position up to which records are committed */
    bool is_log;      /* as in struct connector */
    bool
        has_spare_capacity; /* a lane that is failing, or whose last round is slow, may have its turn */
    /* Called for each of the round's letters, in order, with its content but not its state or errors. It must not call
     * the engine. */
    void (*add)(void *ctx, const struct message_view *m);
    void *ctx;
};

enum round_start {
    ROUND_NONE,
    ROUND_AWAITS_COMMIT, /* there may be one when the log is durable */
    ROUND_BEGUN,
};
/* Takes letters from the next lane that is ready, and withdraws those that must not be sent. */
enum round_start engine_round_begin(struct engine *e, int64_t now, struct span name,
                                    const struct round_request *request, struct send_round *ret);
/* Records the outcomes, and releases the round. After ERR_DISK_FULL or ERR_UNCACHED, the call is repeated. */
enum err engine_round_end(struct engine *e, int64_t now, int64_t clock_ms, struct span name,
                          struct send_round *round) MUST_CHECK;
/* For a round that will not be ended. Forget the lanes afterwards. */
void send_round_release(struct send_round *round);

/* The last error of a lane in which a letter waits for a retry, or NULL. Valid until the next engine call. */
const char *engine_lanes_error(struct engine *e, struct span name);
bool engine_lanes_have_letters(const struct engine *e, struct span name);
void engine_lanes_forget(struct engine *e, struct span name);
