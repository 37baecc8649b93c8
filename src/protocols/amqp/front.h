/* The inside of the AMQP front end, shared by the files of src/protocols/amqp: its state. Loop thread.
 *
 *   struct amqp            one: users and connections
 *     struct session       a connection: handshake, heartbeat, its channels      (session.c)
 *       struct channel     one at work: publishing, unacknowledged deliveries    (channel.c)
 *         struct amqp_consumer  of one queue                                     (consumer.c)
 *
 * Invariants:
 * A1 What a client is told happened (confirm, declare-ok, deliver) goes out when what was done until
 *    then is on disk: `held` of the session is the one queue of output that waits for the
 *    disk, in order. Output that waits for nothing goes behind what waits, never past it.
 * A2 After conn_close the session is gone (closed() was called inside): who may close says so by its
 *    result, and callers return.
 * A3 A delivery is in exactly one channel's list `unacked`, by rising tag, until it is settled; when
 *    the channel ends all of them are returned, oldest first.
 * A4 After a channel error only channel.close(-ok) of that channel is listened to. */
#pragma once

#include "engine/messages.h"
#include "engine/topology.h"
#include "protocols/amqp/amqp.h"
#include "service/connections.h"
#include "service/consumers/settler.h"
#include "service/identity.h"
#include "wire/amqp/frame.h"
#include "wire/amqp/method.h"

#include "base/byte_queue.h"
#include "base/hash_table.h"
#include "base/limits.h"
#include "net/budget.h"
#include "net/loop.h"
#include "net/send_window.h"
#include "service/principal.h"

struct session;
struct channel;
struct amqp_consumer;

struct amqp {
    struct service *service;
    struct amqp_config config;
    struct connection_directory directory;
    struct session *sessions; /* all */
    unsigned session_count;
    uint64_t unroutable_total;
    unsigned inflight;
    bool is_draining, is_blocked;  /* blocked: the disk is full */
    struct channel *going_on;      /* channels whose publishing goes to more queues (publish.c) */
    struct purging *purgings;      /* purges with more to remove (purge.c) */
    struct channel *unconfirmed;   /* channels with confirms to be written (publish.c) */
    struct channel *unsettled;     /* channels with more to settle (deliveries.c) */
    struct reply_address *replies; /* reply.c */
    struct envelope *envelope;     /* of the message at work: it is large */
    struct method_pool *pool;      /* memory of the method at work */
    struct buf scratch, name, json, packed, packed_envelope, headers;
    /* sessions: those that were written to, those that failed and must still give back what they
     * have (session.c); heartbeats (heartbeat.c) */
    struct session *dirty, *failed;
    struct buf sink; /* what is said to a session that ends, which hears nothing */
    struct loop_timer beat;
    bool is_beating;
    bool awaits_disk_space; /* publishers may be blocked: each iteration checks for space */
    int64_t beat_at;        /* loop_now at the last one */
    int64_t awake_ms;       /* between beats, without the time that the server itself was late */
    uint32_t awake_s;
};

/* What the upper half keeps at the front end: once, after amqp_new's own, and before amqp_free's. */
void amqp_work_init(struct amqp *a);
void amqp_work_release(struct amqp *a);
/* Publishes the connections to the service (directory.c). */
void directory_register(struct amqp *a);

/* -- sessions (session.c): the other files use these -------------------------------------------- */

enum session_phase { AWAIT_HEADER, AWAIT_START_OK, AWAIT_TUNE_OK, AWAIT_OPEN, OPEN, CLOSING };

struct session {
    struct amqp *amqp;
    struct conn *conn;
    struct session *next, **link;
    enum session_phase phase;
    uint32_t frame_max;        /* as negotiated; FRAME_MAX_FIRST before */
    uint16_t channel_max;      /* how many may be open at once */
    uint16_t heartbeat_s;      /* 0 = none */
    char *vhost, *user, *name; /* name: the client's own, for the log; owned */
    char *client;              /* the library that it uses, as it says; owned */
    bool is_told;              /* the log, why it failed */
    char *version;             /* of the worker, or NULL; owned */
    char *process;             /* the random id of its process, or NULL; owned */
    bool has_no_ack_timeout, has_crash_limit, has_final_nack;
    bool is_py_amqp; /* the library of kombu and Celery */
    bool has_celery_hook;
    bool runs_celery; /* it has the hook, or has received a task */
    /* what the client said it can do */
    bool can_cancel_notify, can_blocked, can_auth_close;
    bool has_published, was_told_blocked, was_reported_blocked;
    struct channel **channels; /* by number; NULL = not open */
    uint32_t channel_cap, channel_count;
    uint32_t consumer_count;     /* of all channels */
    struct consumer_group group; /* its consumers, deliveries and exclusive queues */
    struct buf consumed_queue;   /* the scoped name, of its latest delivery */
    struct channel *no_room;     /* waits for disk space or memory; NULL = none */
    size_t kept_bytes;           /* of all channels: publishings that are not whole, transactions */
    struct reservation reservation; /* for kept_bytes; the session is not read while it waits */
    int64_t contended_since; /* amqp.awake_ms since which other connections wait for that memory */
    int64_t heard_at, sent_at; /* loop_now: for heartbeats */
    uint32_t unread_s;         /* amqp.awake_s when it was not read last, because of us */
    size_t unsent;             /* bytes that the socket had not taken at the last look */
    struct byte_queue held;    /* A1: frames that wait for the disk */
    uint64_t held_position;    /* and until where */
    bool held_is_new;          /* since the position was taken */
    size_t held_covered;       /* bytes at the front that `commit` waits for */
    size_t held_free;          /* the same that are on disk, and wait for a body or the socket */
    struct send_window window;
    struct body *bodies; /* large ones, each behind a part of `held` (bodies.c) */
    unsigned body_count;
    struct barrier_waiter commit;
    struct barrier_waiter stall; /* reading waits until less is unsynced */
    struct reply_waiter memory;  /* of a postponed basic.get */
    int64_t memory_deadline;     /* loop_now at which that gives up; 0 = none */
    struct loop_timer retry;     /* runs while is_postponed or awaits_body */
    bool awaits_body;            /* the next piece of a large body is being prefetched */
    bool is_postponed;           /* its next frame waits for a prefetch */
    bool is_paused;              /* not read: stalled, congested or blocked */
    bool is_starved;             /* somebody was told that it is congested */
    bool is_done;                /* closes when all is sent */
    bool awaits_disconnect;      /* but after close-ok, its client closes the socket first */
    bool is_wound_up;            /* has given back what it had */
    bool is_asked_to_end;        /* and then says so */
    bool was_closed;             /* by its client, in order */
    bool was_dropped;            /* its client closed the socket of an open session */
    bool had_several;            /* deliveries, when it ended */
    bool is_settling;            /* a channel of it has more to settle, publish or purge */
    unsigned leaving;            /* ended channels of it whose deliveries are still going back */
    struct session *next_dirty, **link_dirty;   /* of amqp.dirty; link NULL = not on it */
    struct session *next_failed, **link_failed; /* the same of amqp.failed */
    int64_t connected_at;
    struct principal principal;
};

struct span session_vhost(const struct session *s);
/* Where output is appended that may go at once, or, when it tells of what the engine did
 * (`after_commit`), once that is on disk. Frames are whole (frame.h). Flushed at the end of the turn
 * by session_flush. */
struct buf *session_out(struct session *s, bool after_commit);
void session_flush(struct session *s);
/* Bytes of unsent output, held or not, beyond the send window. */
size_t session_backlog(const struct session *s);
/* True when its output is more than may pile up: no deliveries until it drained, when
 * its consumers are woken. `is_pressed`: more may, as what does not go is dropped. */
bool session_is_congested(struct session *s, bool is_pressed);
/* Output that waits for its client, when that is not read any more. */
size_t session_unsent_max(const struct amqp *a);
/* True when it is not read because of us. */
bool session_waits_for_us(const struct session *s);
/* What the channel has to do waits for room on the disk, and the session is not read meanwhile;
 * publish_again and tx_again go on with it. */
void session_wait_for_room(struct channel *c);
/* From the handler of a method that has changed nothing, because its data is being prefetched. The frame is handled again later, before
 * any other. */
void session_postpone(struct session *s);
/* Charges the connection's reply account for the held output. */
static inline void session_charge(struct session *s) {
    conn_set_held(s->conn, byte_queue_footprint(&s->held), false);
}
/* It is read again when nothing else is in the way: is_settling is over, or `leaving`. */
void session_settled(struct session *s);

/* -- bodies.c: large payloads, which go out piece by piece -- */

/* Behind what is held: the body of the header there. */
void body_add(struct session *s, uint16_t channel, struct log_part *payload);
void bodies_release(struct session *s);
/* The first n held bytes are on disk, and so are the messages of their headers. */
void bodies_on_disk(struct session *s, size_t n);
/* The first n held bytes, none of them behind a body, have gone to the connection. */
void bodies_moved(struct session *s, size_t n);
/* How many held bytes go before the first of them; SIZE_MAX: there is none. */
size_t bodies_first(const struct session *s);
/* Goes on with the first, before which nothing is held; true when that was all of it. */
bool bodies_send(struct session *s);

/* Ends the connection with connection.close: code and text (at most 255 bytes; cut), class and method
 * that caused it or 0, 0. The rest of what it sends is not looked at. Its channels live on until the
 * end of the turn, but are asked for nothing any more, and what is written to them is lost. */
void session_fail(struct session *s, enum code code, uint32_t method, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Tells the log what fails, and by whose doing. */
void session_tell_failed(const struct session *s, struct span user, enum code code, uint32_t method,
                         const char *why);
/* What quotes a client's bytes becomes UTF-8, as short strings are. */
void session_mend_text(char *text);
/* Answers the client's connection.close, after session_end_failed has returned its deliveries. */
void session_answer_close(struct session *s);
/* In session_frames.c, like the next one. */
void session_take_frame(struct session *s, const struct frame *f);
/* Reads the method of a frame; false: the session failed (the code and text that tell why). */
bool session_read_method(struct session *s, const struct frame *f, struct method *ret);
/* Ends it, when all output is sent, without a word. */
void session_finish(struct session *s, enum close_reason reason);
/* A method of channel 0. Its arguments may be NULL. */
void session_send(struct session *s, uint32_t id, void *decoded);
/* Channels are freed, deliveries given back, exclusive queues deleted. */
void session_wind_up(struct session *s);

/* Gives back what the failed ones had, and those that are asked to end; so many in a turn. */
void session_end_failed(struct amqp *a);
/* Flushes those that were written to. Of those that end so many in a turn. */
void session_flush_dirty(struct amqp *a);
void session_drain(struct session *s); /* may free it */

/* -- the handshake (handshake.c), users (auth.c) ----------------------------------------------------- */

/* The first bytes of a connection: the protocol header, or something else. Returns how many were
 * taken; 0 = more must come. */
size_t handshake_header(struct session *s, struct span in);
/* A method on channel 0 before it is open. */
void handshake_method(struct session *s, const struct method *m);

struct credentials {
    struct span user, password;
};
/* Reads the response of a mechanism. ERR_INVALID: ill-formed. */
enum err auth_read(bool is_amqplain, struct span response, struct credentials *ret) MUST_CHECK;

/* -- who may do what (access.c) -------------------------------------------------------------------------- */

/* Closes the connection, or its consuming channels, if they are no longer authorized. */
void access_renew(struct session *s);
/* Names are relative to the connection's vhost. False: access was denied, and the channel failed. */
bool access_queue(struct channel *c, enum action action, struct span name, uint32_t method);
bool access_exchange(struct channel *c, enum action action, struct span name, uint32_t method);
bool access_publish(struct channel *c, struct span exchange);
/* A token that publishes to the default exchange needs access to the queue of each routing key. */
bool access_routing_keys(struct channel *c, struct span exchange, const struct span *keys,
                         size_t n);

/* -- heartbeats (heartbeat.c) --------------------------------------------------------------------------- */

void heartbeat_init(struct amqp *a);
void heartbeat_release(struct amqp *a);
/* A session came: the timer runs while there is one. */
void heartbeat_start(struct amqp *a);
/* Whether the disk is full: tells the publishers, and goes on with what waits for room (session.c). */
void session_look_at_disk(struct amqp *a);

/* -- channels (channel.c) ------------------------------------------------------------------------ */

struct channel {
    struct session *session;
    uint16_t number;
    bool is_closing; /* A4 */
    bool confirms, is_tx;
    struct span last_queue; /* the name last declared here, within the vhost; owned */
    struct span written;    /* the exchange last published to, if that was asked about; owned */
    bool has_written;
    /* a publishing that is being received: method, header, bodies */
    struct publishing *publishing; /* publish.c; NULL = never was one */
    uint64_t publish_seq;          /* of confirms: the last one given */
    /* confirms that are not written yet: from..to, all acks or all nacks; none when from is 0 */
    uint64_t confirm_from, confirm_to;
    bool confirm_is_nack;
    struct channel *next_unconfirmed, **link_unconfirmed; /* of amqp.unconfirmed; or NULL */
    struct channel *next_going_on, **link_going_on;       /* of amqp.going_on; or NULL */
    struct tx *tx;                                        /* tx.c */
    /* deliveries */
    uint64_t delivery_tag;    /* the last one given */
    struct unsettled unacked; /* deliveries.c */
    uint32_t prefetch;        /* per consumer, of those to come; 0 = no limit */
    struct credit credit;     /* shared by all its consumers */
    /* what a method settles beyond a turn's measure: the rest, up to this tag; 0 = nothing */
    uint64_t settle_to;
    struct settlement settlement;
    bool has_failed;    /* the server closed it, for an error or a timeout */
    bool is_recovering; /* and then it is told so */
    struct channel *next_unsettled, **link_unsettled; /* of amqp.unsettled; or NULL */
    struct purging *purging;                          /* purge.c; NULL = none */
    struct amqp_consumer *consumers;
    bool is_full;                /* a consumer found too many deliveries in `unacked` */
    struct reply_address *reply; /* direct reply-to (reply.c); NULL = not asked for */
};

/* A frame of an open session, whole; may close the session: false then. */
bool channel_frame(struct session *s, const struct frame *f);
/* Ends the channel with channel.close; its deliveries are given back, its consumers end. Codes that
 * are the connection's (frame.h) end that, and the channel is gone then: callers return. */
void channel_fail(struct channel *c, enum code code, uint32_t method, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The same for an error of the engine that a client's request met. */
void channel_fail_err(struct channel *c, uint32_t method, enum err e);
/* A method that is none of a server's. */
void channel_unexpected(struct channel *c, const struct method *m);
/* Frees it: deliveries are returned to their queues, consumers end. No frame is sent. */
void channel_free(struct channel *c);
/* Appends a method frame of the channel; `after_commit` as in session_out. */
void channel_send(struct channel *c, bool after_commit, uint32_t id, void *decoded);

/* A span as arguments of "%.*s". */
#define TEXT(s) (int)(s).n, (const char *)(s).p

/* -- names (names.c) ------------------------------------------------------------------------------- */

/* A queue or exchange as a client names it. */
struct place {
    struct span plain;  /* within the vhost */
    struct span scoped; /* model/scope.h; in the buffer given */
};
/* The name without CR and LF, until the method at work is done. */
struct span name_strip(struct amqp *a, amqp_bytes_t given);
/* `into` holds the text. False: the channel or session failed. */
bool name_read(struct channel *c, amqp_bytes_t given, uint32_t method, struct buf *into,
               struct place *ret);
/* The same for a queue: an empty name is the one last declared on the channel. */
bool name_read_queue(struct channel *c, amqp_bytes_t given, uint32_t method, struct buf *into,
                     struct place *ret);
/* Also looks it up: 403 when the user may not do that, 404 when there is none, 405 when it is another
 * connection's. *ret_view is valid until the next call on the engine. */
bool name_find_queue(struct channel *c, amqp_bytes_t given, enum action action, uint32_t method,
                     struct buf *into, struct place *ret, struct queue_amqp_view *ret_view);
/* False and 405 when it is another connection's. */
bool name_may_use(struct channel *c, const struct place *queue, uint32_t method);
/* 22 letters that nobody guesses, after `prefix`, into `out` (cleared). */
void name_make(const char *prefix, struct buf *out);

/* -- method handlers, one file a class: each may fail the channel or the session ------------------- */

void exchange_method(struct channel *c, const struct method *m); /* exchange_methods.c */
/* Of a binding from `source` (scoped): false when a headers exchange cannot match by these arguments,
 * and the channel failed. */
bool binding_is_valid(struct channel *c, struct span source, const amqp_table_t *arguments,
                      uint32_t method);
void queue_method(struct channel *c, const struct method *m); /* queue_methods.c */
/* True when the next frame of the input declares a queue that is still losing what it had when it was
 * deleted: then it is not taken, but looked at again in the next turn. */
bool queue_declare_waits(struct session *s, struct span in);
void basic_method(struct channel *c, const struct method *m);   /* basic_methods.c */
void confirm_method(struct channel *c, const struct method *m); /* tx.c */
void tx_method(struct channel *c, const struct method *m);      /* tx.c */

/* -- queue.purge (purge.c) ------------------------------------------------------------------------- */

/* Purges the queue (scoped) and says so; when there is much in it, over several turns. */
void purge_begin(struct channel *c, struct span queue, bool nowait);
/* The channel ends: its purge goes on alone. */
void purge_leave(struct channel *c);
/* Goes on with all of them; true when there is still more. */
bool purges_go_on(struct amqp *a);
void purges_release(struct amqp *a);

/* -- publishing (publish.c) -------------------------------------------------------------------- */

/* One publishing, whole. Spans are borrowed. */
struct content_head; /* wire/amqp/content.h */
struct publication {
    struct span exchange, key; /* as the client gave them */
    bool mandatory;
    uint64_t seq; /* of its confirm; 0 = none */
    const struct content_head *content;
    struct span body;
};

void publish_begin(struct channel *c, const struct method *m);
/* HEADER and BODY frames. */
void publish_frame(struct channel *c, const struct frame *f);
bool publish_is_open(const struct channel *c); /* header or body is still to come */
void publish_free(struct channel *c);

enum published_how {
    PUBLISH_DONE,
    PUBLISH_REFUSED, /* by a queue; a nack says so, if there are confirms */
    PUBLISH_WAITS,   /* nothing was done: there is no room on the disk */
    PUBLISH_GOES_ON, /* many queues, or a prefetch: publish_again or tx_again follows */
    PUBLISH_FAILED,  /* the channel */
};
/* Routes it; returns and confirms it. */
enum published_how publish_now(struct channel *c, const struct publication *p);
/* What would become of it (engine/topology.h). */
enum published_how publish_try(struct channel *c, const struct publication *p,
                               struct publish_trial *trial);
/* Goes on with the one that waits for room, or goes to many queues; false: there is none. */
bool publish_again(struct channel *c);
/* A blocked connection is not read, so the engine sees no message to refuse. A dry run with each channel's last exchange and key tells
 * it, once, which queues have lost their producer. */
void publish_report_blocked(struct session *s);
/* Goes on with those that go to many queues; true when they still do. */
bool publishings_go_on(struct amqp *a);
/* The channel's publish or commit continues in a later iteration. Until then its session is not read. */
void publish_resume_later(struct channel *c);
/* Writes the confirms of the channel that are due, merged. */
void confirms_write(struct channel *c);

/* -- transactions (tx.c) ------------------------------------------------------------------------- */

/* Keeps it for the commit; its content is read again from `header`, the payload of its header
 * frame. Returns false when the channel failed; otherwise the transaction takes over the bytes that were
 * counted by buffered_add. */
bool tx_publish(struct channel *c, const struct publication *p, struct span header);
/* Keeps what becomes of deliveries for the commit; false: unknown tag. When they are too many, the
 * channel failed. */
bool tx_settle(struct channel *c, uint64_t tag, bool multiple, struct settlement outcome);
/* What it holds is not done; its deliveries are outstanding again. */
void tx_free(struct channel *c);
/* True if the channel's transaction will settle the message. */
bool tx_settles(const struct channel *c, uint64_t id);
/* Goes on with a commit. */
void tx_again(struct channel *c);

/* -- direct reply-to (reply.c): answers that go from memory to memory ------------------------------ */

#define REPLY_QUEUE "amq.rabbitmq.reply-to"
/* The channel's consumer of answers; false: the channel failed. */
bool reply_consume(struct channel *c, bool no_ack, struct span tag);
bool reply_has_tag(const struct channel *c, struct span tag);
void reply_free(struct channel *c);
/* The name that answers to the channel go to; empty when it does not consume any. */
struct span reply_name(const struct channel *c);
/* True when `key` is the name of an address. */
bool reply_is_address(struct span key);
/* False: nobody is there (any more), or does not read. */
bool reply_deliver(struct amqp *a, const struct publication *p);
bool reply_is_there(const struct amqp *a, struct span key);

/* -- deliveries (deliveries.c) ----------------------------------------------------------------------- */

/* Outstanding from now on. The consumer service has already counted it. */
void delivery_add(struct channel *c, const struct delivery *d);
/* Takes those up to `tag` out (multiple; 0: all), or that one, and gives each to f, the oldest first.
 * They still count. False: unknown tag. */
bool deliveries_take(struct channel *c, uint64_t tag, bool multiple, delivery_taken *f, void *ctx);
/* Settles one that was taken; it counts no longer. What is acknowledged is settled with others of its
 * queue, at the latest at the end of the turn. */
void delivery_settle(struct channel *c, const struct delivery *d, struct settlement outcome);
/* Takes and settles; of more than LIMIT_AMQP_SETTLE the rest in later turns, and until then the session
 * is not read. False: unknown tag. */
bool deliveries_settle(struct channel *c, uint64_t tag, bool multiple, struct settlement outcome);
/* Goes on with what is left of that; true when there still is something. */
bool deliveries_settle_rest(struct amqp *a);
/* Returns all that are outstanding, and tells it. */
void deliveries_recover(struct channel *c, bool tell);
/* Returns what is outstanding, the oldest first: of more than LIMIT_AMQP_SETTLE the rest in later
 * turns. */
void deliveries_free(struct channel *c);
/* True if deliveries_free would not wait for the disk. */
bool deliveries_prefetch_return(const struct channel *c);
/* True when one that is outstanding was handed out before `time_s` (amqp.awake_s). */
bool deliveries_are_late(const struct channel *c, uint32_t time_s);
/* The session ends: nobody waits for what is still going back. */
void deliveries_forget(struct session *s);

/* -- what goes out (handout.c) ----------------------------------------------------------------------- */

struct handout {
    struct log_part *payload; /* of a large message, taken over; NULL: it is in `message` */
    struct channel *channel;
    const struct message_view *message;
    uint64_t tag;
    struct span consumer_tag;
    bool is_get; /* get-ok with `ready`, else deliver */
    uint32_t ready;
    bool with_ids;  /* x-nixie-id and x-nixie-lease */
    bool is_quorum; /* x-delivery-count */
};
/* Appends deliver or get-ok, the header and the body. */
void handout_write(struct buf *out, const struct handout *h);
/* Appends basic.return of a publishing that found no queue. */
void handout_return(struct channel *c, const struct publication *p);
/* Appends an answer's deliver with this property list. */
void handout_reply(struct channel *to, struct span tag, const struct publication *p,
                   struct span properties);

/* -- consumers and deliveries (consumer.c) --------------------------------------------------------- */

struct amqp_consumer {
    struct consumer base; /* first */
    struct channel *channel;
    struct amqp_consumer *next, **link; /* in the channel's list */
    struct span tag;
    bool wants_ids, is_quorum;
    uint8_t examined; /* deliveries that were no Celery tasks */
};

struct amqp_consumer *amqp_consumer_find(const struct channel *c,
                                         struct span tag); /* NULL = none */
/* Attaches a copy of `options` to an existing queue. Errors are those of consumer_attach. */
enum err amqp_consumer_new(struct channel *c, struct span queue,
                           const struct amqp_consumer *options) MUST_CHECK;
/* Its deliveries stay outstanding on the channel, and it is freed with the last of them. */
void amqp_consumer_cancel(struct amqp_consumer *k);
/* One of its deliveries is no longer outstanding. */
void amqp_consumer_settled(struct amqp_consumer *k);
void channel_wake_consumers(struct channel *c);
/* Claims one message for the channel and sends get-ok, or get-empty. */
enum err queue_get(struct channel *c, const struct place *queue, bool no_ack,
                   bool is_quorum) MUST_CHECK;

/* -- buffered.c ------------------------------------------------------------------------------ */

/* Counts n bytes that the channel is about to buffer. Returns false, after failing the channel, when they
 * exceed the connection's limit. */
bool buffered_add(struct channel *c, size_t n);
void buffered_remove(struct session *s, size_t n);
/* Fails a session that makes no progress while other connections wait for its memory. */
void buffered_check_timeout(struct session *s);
