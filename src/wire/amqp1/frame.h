/* The frames of AMQP 1.0: nine performatives and three SASL frames. Spans that were read point into the
 * input. A member marked "encoded" holds one validated value, or is empty for null.
 *
 * The writer emits every field, including trailing nulls, and numeric descriptors: some clients index the
 * fields by position. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"
#include "wire/amqp1/types.h"

#define AMQP1_PROTOCOL_HEADER_BYTES 8
#define AMQP1_PROTOCOL_HEADER "AMQP\0\1\0\0"
#define AMQP1_SASL_HEADER "AMQP\3\1\0\0"
#define AMQP1_FRAME_BYTES_MIN 512 /* the lowest max-frame-size that a peer may announce */
#define AMQP1_ABSENT (-1)         /* an optional unsigned field, held in an int64_t, is null */

/* There is no error if `condition` is empty. */
struct amqp1_error {
    struct span condition, description;
    struct span info; /* encoded */
};

/* A delivery state. Zeroed, it is null. */
struct amqp1_state {
    uint64_t outcome; /* a descriptor such as AMQP1_ACCEPTED, or 0 */
    /* With AMQP1_DECLARED, the new transaction. Otherwise, if p is not NULL, the outcome belongs to it. */
    struct span transaction;
    struct amqp1_error error;                 /* rejected */
    bool delivery_failed, undeliverable_here; /* modified */
    struct span annotations;                  /* modified; encoded */
};

struct amqp1_terminus {
    uint64_t kind; /* AMQP1_SOURCE, AMQP1_TARGET or AMQP1_COORDINATOR; 0: null */
    struct span address;
    struct span filter; /* of a source; encoded */
    bool is_dynamic;    /* only read */
    struct span fields; /* the encoded list that was read; supplies the other fields when written */
};

enum amqp1_role { AMQP1_SENDER, AMQP1_RECEIVER };
enum amqp1_send_mode { AMQP1_SEND_UNSETTLED, AMQP1_SEND_SETTLED, AMQP1_SEND_MIXED };
enum amqp1_receive_mode { AMQP1_RECEIVE_FIRST, AMQP1_RECEIVE_SECOND };

struct amqp1_open {
    struct span container_id, hostname;
    uint32_t frame_bytes_max, idle_timeout_ms; /* 0: no timeout */
    uint16_t channel_max;
    struct span capability; /* the one that is offered; p may be NULL; only written */
    struct span properties; /* encoded */
};

struct amqp1_begin {
    int64_t remote_channel; /* optional */
    uint32_t next_outgoing_id, incoming_window, outgoing_window, handle_max;
};

struct amqp1_attach {
    struct span name;
    uint32_t handle;
    enum amqp1_role role;
    enum amqp1_send_mode send_mode;
    enum amqp1_receive_mode receive_mode;
    struct amqp1_terminus source, target;
    uint32_t initial_delivery_count; /* of a sender */
    uint64_t message_bytes_max;      /* 0: no limit */
    struct span properties;          /* encoded */
};

struct amqp1_flow {
    int64_t next_incoming_id; /* optional */
    uint32_t incoming_window, next_outgoing_id, outgoing_window;
    int64_t handle, delivery_count, credit; /* optional */
    bool drain, echo;
    struct span properties; /* encoded; only read */
};

struct amqp1_transfer {
    uint32_t handle;
    int64_t delivery_id; /* optional */
    struct span tag;
    uint32_t format;
    bool is_settled, has_more, is_aborted;
    struct amqp1_state state;
};

struct amqp1_disposition {
    enum amqp1_role role;
    uint32_t first, last;
    bool is_settled;
    struct amqp1_state state;
};

struct amqp1_detach {
    uint32_t handle;
    bool is_closed;
    struct amqp1_error error;
};

struct amqp1_sasl_init {
    struct span mechanism, response, hostname;
};

enum { AMQP1_SASL_OK, AMQP1_SASL_REFUSED };

struct amqp1_frame {
    uint64_t kind; /* the descriptor of its body; 0: an empty frame, which is a heartbeat */
    uint16_t channel;
    union {
        struct amqp1_open open;
        struct amqp1_begin begin;
        struct amqp1_attach attach;
        struct amqp1_flow flow;
        struct amqp1_transfer transfer;
        struct amqp1_disposition disposition;
        struct amqp1_detach detach;
        struct amqp1_error error; /* end, close */
        struct span mechanisms;   /* encoded: a symbol or an array of symbols */
        struct amqp1_sasl_init sasl_init;
        uint8_t sasl_code;
    };
    struct span payload; /* of a transfer */
};

enum amqp1_frame_result {
    AMQP1_FRAME_OK,
    AMQP1_FRAME_INCOMPLETE,
    AMQP1_FRAME_TOO_LARGE,
    AMQP1_FRAME_MALFORMED,
};

/* Takes one frame off the front of `in`, which changes only on success. */
enum amqp1_frame_result amqp1_frame_read(struct span *in, uint32_t bytes_max,
                                         struct amqp1_frame *ret) MUST_CHECK;
void amqp1_frame_write(const struct amqp1_frame *f, struct buf *out);

static inline bool amqp1_frame_is_sasl(const struct amqp1_frame *f) {
    return f->kind >= AMQP1_SASL_MECHANISMS;
}
