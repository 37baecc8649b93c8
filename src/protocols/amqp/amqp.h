/* The AMQP 0-9-1 front end: a protocol for net/conn.h. It parses frames into calls of the engine and
 * formats what they answer; it decides nothing about queues. Loop thread.
 *
 * Source of what it does: the AMQP 0-9-1 specification, and where RabbitMQ's brokers and clients
 * agree on more, or on something else, that. docs/protocols/amqp.md says what differs and why. */
#pragma once

#include "net/conn.h"
#include "service/front.h"

extern const struct front amqp_front; /* front.c; absent.c in a program without AMQP */

struct amqp; /* the front end of one server */

struct amqp_config {
    const char *product, *version; /* told to clients; see docs/protocols/amqp.md */
    bool keeps_integers;           /* integer headers are not widened */
    int64_t ack_timeout_ms;        /* 0 = none */
};

struct amqp *amqp_new(struct service *s, const struct amqp_config *config);
void amqp_free(struct amqp *a);

extern const struct protocol amqp_protocol; /* listener ctx: the struct amqp */

/* When all input of a turn was worked on: what it amounts to is done together, and what takes more than a
 * turn goes on. */
void amqp_work(struct amqp *a);
/* Last in a loop iteration: sends the output, and unblocks publishers if there is disk space again. */
void amqp_turn(struct amqp *a);

/* Draining: consumers get nothing more; connections are closed with 320 when their publishings are
 * confirmed. */
void amqp_drain(struct amqp *a);
unsigned amqp_inflight(const struct amqp *a); /* publishings that are not confirmed yet */
