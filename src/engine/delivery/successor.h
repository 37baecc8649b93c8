/* A successor is a new message that takes the place of a stored one, its predecessor. One table states the inheritance for each kind
 * (src/engine/redrive/README.md#successors). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

enum successor_kind {
    SUCCESSOR_EDIT,
    SUCCESSOR_FAN_OUT, /* a further copy of a message that moves through a dead-letter topic */
    SUCCESSOR_FORWARD,
    SUCCESSOR_SEEK,
    SUCCESSOR_RETRY,        /* a consumer republished the message for another attempt */
    SUCCESSOR_REPEAT,       /* the same, but nothing shows that it has failed */
    SUCCESSOR_FAILURE_COPY, /* a consumer republished it with its error, to an error queue */
    SUCCESSOR_PASSED_ON,    /* a consumer published it to a queue from which it does not return */
};

struct predecessor {
    enum successor_kind kind;
    const struct slot *slot;
    const struct queue *home;            /* to which its retry returns */
    const struct record_message *record; /* the payload may be unread */
    struct message_image image;          /* before it handed over */
    size_t job_heirs;                    /* successors that have yet to join its job */
};

/* A successor's record may grow by this much. */
#define SUCCESSOR_ROOM (TRAIL_MAX * TRAIL_ENTRY_BYTES + 2 * LIMIT_QUEUE_NAME + 64)

/* `count`: the messages that remain afterwards. Several are a fan-out (state/fan_outs.h). */
struct predecessor predecessor_of(const struct engine *e, enum successor_kind kind,
                                  const struct slot *s, const struct record_message *record,
                                  size_t count);
/* Records that the outcome of a resent message in flight is no longer that of its redrive. `has_failed`: a successor is dead on arrival.
 * Except for a repeat, it sets the slot's `has_successor`, which lasts for this delivery and is not durable.
 * Call it before the first message_derive, in the same frame, with LOG_STATE_ROOM. */
void predecessor_hand_over(struct engine *e, struct predecessor *p, bool has_failed);

/* The time to live that a successor asks of its queue; -1 = the queue's default. */
int64_t successor_ttl_ms(const struct engine *e, enum successor_kind kind, const struct slot *s,
                         int64_t now);
/* Applies the table to `m`, which has its own id, queue and image. Its trail is valid until the next mask_carry. */
void message_derive(struct engine *e, const struct predecessor *p, struct record_message *m);
/* After that, for each successor that predecessor_of counted. */
void successor_join_job(const struct engine *e, struct predecessor *p, struct record_message *m);
/* After that, makes `m` a copy of the predecessor's dead letter, without a cause group. `owner` is the queue where it failed. */
void message_derive_letter(const struct engine *e, const struct predecessor *p, struct span owner,
                           struct record_message *m);
/* Once `m` is appended, sets its letter's `repeats` and `has_failed`. successor_append includes this. */
void successor_count_repeats(struct engine *e, const struct predecessor *p,
                             const struct record_message *m);
/* Appends `m` to the open frame. If the predecessor is a dead letter, `m` carries its death, cause and error, which takes COPY_ROOM. */
void successor_append(struct engine *e, const struct predecessor *p, struct record_message *m);
