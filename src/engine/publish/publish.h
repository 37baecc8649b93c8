/* A publish between its planning (publish.c) and its writing (publish_write.c). */
#pragma once

#include "engine/delivery/arrival.h"
#include "engine/inspect/routing/rule_message.h"
#include "engine/publish.h"

struct copy {
    struct queue *queue;
    uint32_t message; /* index in the batch */
    enum intake intake;
    bool is_shared;        /* its record refers to the payload */
    bool may_be_successor; /* `bytes` allows for that */
    bool may_be_letter;    /* in an error queue; `bytes` allows for that */
    bool returns;          /* to the queue of its original */
    bool reaches_worker;   /* at once, or after a delay */
    bool is_replacement;   /* of a cancelled copy, while the topic's key still names the original */
    size_t bytes;          /* upper bound of its record */
    size_t error_bytes;    /* with `may_be_letter`: as in struct letter_room */
    size_t move_bytes;     /* reserved for moving it to a dead-letter queue */
    size_t envelope_at, envelope_bytes; /* in e->envelope; 0 bytes: the message's own */
    int64_t topic_delay_ms;             /* imposed by a delayed exchange */
    struct changed_message *changed;    /* by a rule's action, or NULL; owned */
    /* If there is an error, the copy is a dead letter at once. Without a rule, it lacks a required key. */
    const char *error;
    const struct compiled_rule *rule;
};

struct batch {
    struct engine *engine;
    int64_t now;
    const struct publish *request;
    struct enqueued *results;
    /* NULL for a queue, and for a default exchange, which only addresses queues by name. */
    const struct exchange *topic;
    struct copy *copies; /* in e->copies, ordered by message */
    size_t count;
    size_t bytes;   /* of log space */
    bool needs_ids; /* for messages that match no binding */
    /* Of the message that is being written: the number of its shared payload, 0 before its first copy. */
    uint64_t shared_payload;
    /* The dead letter that the message became in an error queue, or 0. */
    uint64_t letter_id;
    /* Of the same message, or NULL before its first copy that may be a successor. Owned. */
    struct succession *succession;
    uint64_t rule_steps_end; /* as in struct message_keys */
};

static inline const struct message_new *message_of(const struct batch *b, const struct copy *c) {
    return c->changed ? &c->changed->message : &b->request->messages[c->message];
}

static inline bool is_refused(const struct copy *c) {
    return c->intake == INTAKE_REFUSES || c->intake == INTAKE_REFUSES_DEAD;
}
