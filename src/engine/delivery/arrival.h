/* The rules that a queue applies to an arriving message: limits, priority, TTL and order. */
#pragma once

#include "engine/store/context.h"

/* True when so many more unfinished messages and bytes are within the queue's policy. */
bool queue_fits(const struct queue *q, uint64_t messages, uint64_t bytes);
bool queue_is_over_half_full(const struct queue *q); /* by the same limits */

/* What becomes of a message that comes to a queue. */
enum intake {
    INTAKE_TAKES,
    INTAKE_REFUSES,
    INTAKE_KILLS,        /* accepted, and dead of max_length */
    INTAKE_REFUSES_DEAD, /* the same; its sender is told that it was refused */
};
enum intake intake_of(const struct queue *q, uint64_t messages, uint64_t bytes);
/* The message to be appended. */
void message_for(const struct engine *e, const struct queue *q, int64_t now,
                 const struct message_new *m, struct record_message *ret);
/* For so long in that queue: its settings' time to live, when ttl_ms (-1 = none) is not less. */
void set_ttl(struct record_message *m, const struct queue *q, int64_t now, int64_t ttl_ms);
/* Gives a message that is already in `q` a position among the messages of its key, if the queue is ordered. */
void set_order(struct message_image *image, const struct queue *q, uint64_t id, struct span key);

struct entry_request {
    int64_t ttl_ms; /* -1 = none */
    uint8_t priority;
    bool is_binding; /* the priority is no hint (effective_priority) */
    bool is_resent;  /* a replayed or redriven message has no fairness tier */
};
/* Sets the queue, TTL, priority, order and fairness tier of a message that enters `q`. Its id and key must be set. */
void message_enter(const struct engine *e, const struct queue *q, int64_t now,
                   struct entry_request request, struct record_message *m);
