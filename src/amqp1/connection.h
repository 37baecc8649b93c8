/* An AMQP 1.0 connection with its sessions and links, as a server or a client. It does no I/O and has no
 * clock: the owner passes input to amqp1_receive, sends what amqp1_output holds, and calls amqp1_tick. It
 * knows nothing of addresses or queues. One thread per connection.
 *
 * Hooks are called only from amqp1_receive and amqp1_connection_release, and may call every other function.
 * A protocol violation closes the connection. Links are not resumed. */
#pragma once

#include "amqp1/id_table.h"
#include "amqp1/sent.h"
#include "base/byte_queue.h"
#include "wire/amqp1/frame.h"

/* Announced to the peer; exceeding one closes the connection. */
#define AMQP1_FRAME_BYTES_MAX (64 * 1024)
#define AMQP1_SESSIONS_MAX 5000
#define AMQP1_SESSION_LINKS_MAX 1024
/* Not announced, with the same effect. */
#define AMQP1_LINKS_MAX 10000 /* of one connection */
#define AMQP1_LINK_NAME_BYTES_MAX 1024
/* Sent deliveries of one session; sending pauses until the peer settles some. */
#define AMQP1_UNSETTLED_MAX 100000
/* Of one connection: incomplete messages, and frames that wait for a session window. Over it, it is closed. */
#define AMQP1_BUFFERED_BYTES_MAX (160 * 1024 * 1024)

struct amqp1_connection;
struct amqp1_session;
struct amqp1_link;

/* A complete incoming message. Spans are valid during the hook. */
struct amqp1_delivery {
    uint32_t id, format;
    bool is_settled;
    struct span tag;
    struct span transaction; /* p is NULL outside a transaction */
    struct span message;
};

/* The receiver's outcome for a delivery that was sent unsettled. It is reported once. */
struct amqp1_outcome {
    uint32_t id;
    bool is_settled; /* otherwise the receiver waits for amqp1_settle */
    struct span tag;
    const struct amqp1_state *state;
};

/* `authenticate` is required of a server; `confirmed` may be NULL. */
struct amqp1_hooks {
    /* The mechanism is empty if the client skipped SASL. */
    bool (*authenticate)(struct amqp1_connection *c, struct span mechanism, struct span response);
    void (*opened)(struct amqp1_connection *c, const struct amqp1_open *peer);
    /* The peer's attach. If the peer initiated the link, answer with amqp1_accept or amqp1_detach, now or
     * later. Otherwise it is the answer to amqp1_attach, and a detach follows if its terminus is null. */
    void (*attached)(struct amqp1_link *l, const struct amqp1_attach *peer);
    /* The link's credit or drain flag changed, or its session has room again. */
    void (*flow)(struct amqp1_link *l);
    void (*message)(struct amqp1_link *l, const struct amqp1_delivery *d);
    void (*outcome)(struct amqp1_link *l, const struct amqp1_outcome *o);
    /* The sender settled deliveries that this end received. */
    void (*confirmed)(struct amqp1_session *s, const struct amqp1_disposition *d);
    /* The last call for a link that the owner did not detach itself. The error may be empty. */
    void (*detached)(struct amqp1_link *l, const struct amqp1_error *error);
};

/* Spans are borrowed for the life of the connection. */
struct amqp1_config {
    const struct amqp1_hooks *hooks;
    bool is_client;
    struct span container_id;
    struct span capability;        /* offered in the open frame, or empty */
    struct span properties;        /* an encoded map, or empty */
    uint32_t idle_timeout_ms;      /* half of it is announced; 0: none */
    const char *const *mechanisms; /* server: those offered, ending with NULL */
    struct amqp1_sasl_init login;  /* client; its hostname is also that of the open frame */
};

enum amqp1_phase {
    AMQP1_AWAIT_FIRST_HEADER,
    AMQP1_AWAIT_SASL,
    AMQP1_AWAIT_HEADER,
    AMQP1_AWAIT_OPEN,
    AMQP1_OPENED,
    AMQP1_CLOSED, /* send the remaining output, then close the socket */
};

/* In the three structs, the owner writes only `user` and reads only the members before the blank line. */
struct amqp1_connection {
    void *user;
    enum amqp1_phase phase;
    bool is_closed_by_peer;               /* with a close frame */
    char condition[64], description[256]; /* why it was closed, by either end; or empty */
    uint32_t session_count, link_count;
    size_t partial_bytes; /* of incomplete incoming messages */

    struct amqp1_config config;
    struct byte_queue out; /* amqp1_output is its back; the owner may also take from the queue */
    struct id_table local_sessions, remote_sessions; /* by channel */
    size_t backlog_bytes;
    uint32_t peer_frame_bytes_max, peer_idle_timeout_ms;
    uint16_t peer_channel_max;
    bool has_received, has_sent; /* since the last tick */
    bool is_postponed;           /* the last frame; it is still in the input */
    bool is_repeating;           /* that frame, which its session has already counted */
    int64_t received_at;
    /* Consecutive accepted deliveries, which become one disposition frame. */
    struct amqp1_session *accepting;
    enum amqp1_role accepting_role;
    uint32_t accepting_first, accepting_last;
};

struct amqp1_session {
    struct amqp1_connection *connection;
    struct id_table local_links; /* by handle */

    struct id_table remote_links;
    uint16_t channel;
    bool is_begun; /* by both ends */
    uint32_t peer_handle_max;
    uint32_t next_incoming_id, incoming_window;
    uint32_t next_outgoing_id, peer_window; /* frames in the backlog are not counted yet */
    uint32_t next_delivery_id;
    struct buf
        backlog; /* transfers that wait for the peer's window, and frames that must follow them */
    struct sent_list sent;
};

struct amqp1_link {
    void *user;
    struct amqp1_session *session;
    enum amqp1_role role; /* of this end */
    struct span name;
    uint32_t credit;
    bool is_draining;
    bool is_detached;                /* by this end; no more hooks are called */
    uint64_t peer_message_bytes_max; /* 0: no limit */
    uint64_t
        message_bytes_max; /* as announced; a larger message detaches the link. The owner may raise it. */

    uint32_t handle, delivery_count;
    bool has_sent_attach, has_received_attach;
    bool is_attach_queued; /* in the session's backlog */
    uint32_t unsettled;
    struct buf request; /* the peer's attach frame, until it is answered */
    struct amqp1_partial *partial;
};

/* -- connections ----------------------------------------------------------------------------- */

/* A client's first bytes are in the output afterwards. */
void amqp1_connection_init(struct amqp1_connection *c, const struct amqp1_config *config,
                           void *user);
/* Calls `detached` for the remaining links. */
void amqp1_connection_release(struct amqp1_connection *c);

/* Handles one header or frame, and removes it from `in`. False if more input is needed, or the frame was postponed. */
bool amqp1_receive(struct amqp1_connection *c, struct span *in);
/* From the `message` or `outcome` hook, which must have changed nothing. The frame stays in the input, and the next amqp1_receive
 * calls the hook again. */
void amqp1_postpone(struct amqp1_connection *c);
/* The bytes to send. The owner removes what it has sent. */
struct buf *amqp1_output(struct amqp1_connection *c);
/* Sends heartbeats and enforces the idle timeout. Returns the milliseconds until the next call. An owner
 * that is not reading passes `is_paused`, so that the peer is not taken for idle. */
int64_t amqp1_tick(struct amqp1_connection *c, int64_t now_ms, bool is_paused);
/* Does not wait for the peer's close. `condition` may be NULL. */
void amqp1_close(struct amqp1_connection *c, const char *condition, const char *description);

/* -- sessions and links ---------------------------------------------------------------------- */

/* On an open connection. NULL if there is no free channel. Links may be attached at once. The session is
 * freed when the peer ends it, after `detached` was called for its links. */
struct amqp1_session *amqp1_begin(struct amqp1_connection *c);
/* Initiates a link; the handle is assigned here. NULL if there is no free one. */
struct amqp1_link *amqp1_attach(struct amqp1_session *s, const struct amqp1_attach *attach,
                                void *user);

/* The peer's attach, while it is unanswered. Spans are valid until the answer. */
struct amqp1_attach amqp1_request(const struct amqp1_link *l);
/* Answers it with the same termini and settle modes. The source's filter is replaced by `filter`, the
 * filters that are in effect. Both spans are encoded maps, or empty. */
void amqp1_accept(struct amqp1_link *l, uint64_t message_bytes_max, struct span filter,
                  struct span properties);
/* Closes the link, or refuses it. The owner must not use it afterwards. `error` may be NULL. */
void amqp1_detach(struct amqp1_link *l, const struct amqp1_error *error);

/* -- receiving ------------------------------------------------------------------------------- */

/* Sets the link's credit. With `drain`, the sender gives up what it cannot use at once. */
void amqp1_grant(struct amqp1_link *l, uint32_t credit, bool drain);
/* Settles a received delivery, or a sent one whose outcome was unsettled. */
void amqp1_settle(struct amqp1_link *l, uint32_t id, const struct amqp1_state *state);
/* Reports an outcome without settling; the sender's answer arrives through `confirmed`. */
void amqp1_report(struct amqp1_link *l, uint32_t id, const struct amqp1_state *state);

/* -- sending --------------------------------------------------------------------------------- */

/* How many messages the credit and the session allow now. */
uint32_t amqp1_room(const struct amqp1_link *l);
/* Requires credit. Splits the message into frames, and returns the delivery id; `d->id` is ignored. The
 * tag has at most SENT_TAG_BYTES_MAX bytes. */
uint32_t amqp1_send(struct amqp1_link *l, const struct amqp1_delivery *d);
/* There is nothing more to send: answers a drain, if one was requested. */
void amqp1_drained(struct amqp1_link *l);
