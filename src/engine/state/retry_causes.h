/* The index of retrying messages by cause (src/diagnosis/README.md#retrying-messages). A message is retrying from a failure until it
 * succeeds, dies or leaves its queue.
 *
 * The apply functions only mark such a message as RETRY_UNSORTED, and keep the counts. engine/delivery/retrying.h derives its cause.
 * Nothing here is durable, or part of the checksum. */
#pragma once

#include "base/hash_table.h"
#include "log/record.h"
#include "protection/window.h"

struct engine_state;
struct queue;
struct slot;

/* Values of `retry_cause` in struct extra. */
enum {
    RETRY_NONE,
    RETRY_UNSORTED,
    RETRY_UNLISTED, /* there was no room for its cause */
    RETRY_FIRST_INDEX,
};

struct retry_cause {
    struct hash_link by_key; /* first */
    struct retry_cause *next_of_queue;
    uint32_t queue; /* place */
    uint16_t index;
    /* Masks or rules have changed. It is no longer found, and is freed when its messages have been sorted again. */
    bool is_stale;
    bool has_acked_failures;   /* which leave no dead letter */
    bool has_foreign_messages; /* the masks of other queues may apply to them */
    uint64_t count, arrivals;  /* messages now, and so far */
    struct record_group image; /* its totals count failed attempts instead of deaths */
    char *texts;
    struct buf recent_ids; /* a ring of the messages that failed last */
    uint32_t recent_next;
    int64_t active_since; /* its first failure after a quiet time */
    struct sliding_window recoveries;
};

#define RETRY_SHAPE_SETS 1024

struct retry_causes {
    struct retry_cause **items; /* by index - RETRY_FIRST_INDEX; NULL = free */
    uint32_t item_count;
    struct hash_table by_key;
    uint64_t unsorted;    /* messages with RETRY_UNSORTED or a stale cause */
    uint32_t sort_cursor; /* a slot */
    int64_t expire_at;
    /* A two-way cache of the causes of recent failures, by failure_shape_hash. */
    struct retry_shape {
        uint64_t hash, key;
    } shapes[RETRY_SHAPE_SETS][2];
};

/* NULL unless the message has a current cause. */
struct retry_cause *slot_retry_cause(const struct engine_state *st, const struct slot *s);
bool slot_is_unsorted(const struct engine_state *st, const struct slot *s);
/* Changes the link of an attached slot. */
void slot_set_retry_cause(struct engine_state *st, struct slot *s, uint16_t link);
/* For slot_attach and slot_detach, with a slot that has a link. The first drops the link if the message is no longer retrying. */
void retry_causes_enter(struct engine_state *st, const struct slot *s);
void retry_causes_leave(struct engine_state *st, const struct slot *s);

struct retry_cause *retry_cause_by_key(const struct engine_state *st, uint64_t key); /* or NULL */
/* NULL if the cache has no cause for `hash`. */
struct retry_cause *retry_cause_by_shape(const struct engine_state *st, uint64_t hash);
void retry_cause_add_shape(struct engine_state *st, const struct retry_cause *c, uint64_t hash);
/* Iterates over the current causes of `scope`, or of all queues if that is NULL. Pass NULL to get the first. */
struct retry_cause *retry_cause_next(const struct engine_state *st, const struct queue *scope,
                                     const struct retry_cause *previous);
/* Copies the texts of `image`. NULL if LIMIT_RETRY_CAUSES others have messages. */
struct retry_cause *retry_cause_new(struct engine_state *st, struct queue *q,
                                    const struct record_group *image);
void retry_cause_free(struct engine_state *st, struct retry_cause *c); /* it has no messages */
/* Has the retrying messages of `scope`, or of all queues, sorted again. */
void retry_causes_invalidate(struct engine_state *st, const struct queue *scope);
/* The same for one current cause. */
void retry_cause_invalidate(struct engine_state *st, struct retry_cause *c);
void retry_causes_release(struct engine_state *st);
