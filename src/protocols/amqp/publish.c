/* Publishing: method, header and bodies become one call of the engine; and its confirm.
 *
 * Confirms of a channel are merged: acks (or nacks) of publishings that follow one another become one
 * frame with `multiple`, written at the end of the turn, and sent when all of them are on disk. A
 * basic.return is written at once, so that it is before its confirm. */
#include "protocols/amqp/front.h"
#include "protocols/amqp/publish_options.h"
#include "wire/amqp/content.h"

#include "base/mem.h"
#include "model/metadata/value.h"
#include "model/scope.h"
#include "net/refusals.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define BODY_ABSURD (UINT64_C(512) * 1024 * 1024) /* over it the connection ends */
#define EXPIRATION_MAX INT64_C(315360000000)      /* ten years of milliseconds */
#define BODY_KEPT 16384

struct publishing {
    bool is_open, has_header, mandatory;
    bool is_waiting; /* whole, and there is no room on the disk for it, or more queues get it */
    struct publish_rest rest;
    uint64_t seq;
    uint8_t names[2 * 255]; /* the exchange's, then the key */
    uint8_t exchange_bytes, key_bytes;
    struct content_head content; /* points into `header` */
    size_t kept_bytes;           /* counted in the session's */
    struct buf header, body;
};

bool publish_is_open(const struct channel *c) {
    return c->publishing != NULL && c->publishing->is_open;
}

/* The message was published, or its channel is closing. */
static void let_go(struct channel *c) {
    struct publishing *w = c->publishing;
    if (w->kept_bytes > 0)
        buffered_remove(c->session, w->kept_bytes);
    w->kept_bytes = 0;
    buf_trim(&w->body, BODY_KEPT);
    buf_trim(&w->header, BODY_KEPT);
}

void publish_resume_later(struct channel *c) {
    struct amqp *a = c->session->amqp;
    c->session->is_settling = true;
    c->next_going_on = a->going_on;
    c->link_going_on = &a->going_on;
    if (c->next_going_on != NULL)
        c->next_going_on->link_going_on = &c->next_going_on;
    a->going_on = c;
}

static void stop_going_on(struct channel *c) {
    if (c->link_going_on == NULL)
        return;
    c->session->is_settling = false;
    *c->link_going_on = c->next_going_on;
    if (c->next_going_on != NULL)
        c->next_going_on->link_going_on = c->link_going_on;
    c->link_going_on = NULL;
}

bool publishings_go_on(struct amqp *a) {
    for (struct channel *c = a->going_on, *next; c != NULL; c = next) {
        struct session *s = c->session;
        next = c->next_going_on;
        stop_going_on(c);
        if (!publish_again(c))
            tx_again(c);
        if (!s->is_settling)
            session_settled(s);
    }
    return a->going_on != NULL;
}

void publish_free(struct channel *c) {
    if (c->publishing == NULL)
        return;
    let_go(c);
    stop_going_on(c);
    publish_rest_release(&c->publishing->rest);
    buf_release(&c->publishing->header);
    buf_release(&c->publishing->body);
    free(c->publishing);
    c->publishing = NULL;
}

/* -- confirms -------------------------------------------------------------------------------- */

static void link_unconfirmed(struct channel *c) {
    struct amqp *a = c->session->amqp;
    if (c->link_unconfirmed != NULL)
        return;
    c->next_unconfirmed = a->unconfirmed;
    c->link_unconfirmed = &a->unconfirmed;
    if (c->next_unconfirmed != NULL)
        c->next_unconfirmed->link_unconfirmed = &c->next_unconfirmed;
    a->unconfirmed = c;
}

static void unlink_unconfirmed(struct channel *c) {
    if (c->link_unconfirmed == NULL)
        return;
    *c->link_unconfirmed = c->next_unconfirmed;
    if (c->next_unconfirmed != NULL)
        c->next_unconfirmed->link_unconfirmed = c->link_unconfirmed;
    c->link_unconfirmed = NULL;
}

/* All below `confirm_from` are answered: `multiple` means just those of the run. */
static void write_run(struct channel *c) {
    if (c->confirm_from == 0)
        return;
    bool multiple = c->confirm_to > c->confirm_from;
    if (c->confirm_is_nack) {
        amqp_basic_nack_t nack = {.delivery_tag = c->confirm_to, .multiple = multiple};
        channel_send(c, true, AMQP_BASIC_NACK_METHOD, &nack);
    } else {
        amqp_basic_ack_t ack = {.delivery_tag = c->confirm_to, .multiple = multiple};
        channel_send(c, true, AMQP_BASIC_ACK_METHOD, &ack);
    }
    c->confirm_from = 0;
}

void confirms_write(struct channel *c) {
    write_run(c);
    unlink_unconfirmed(c);
}

static void confirm(struct channel *c, uint64_t seq, bool is_nack) {
    if (seq == 0)
        return;
    if (c->confirm_from != 0 && c->confirm_is_nack != is_nack)
        write_run(c);
    if (c->confirm_from == 0)
        c->confirm_from = seq;
    c->confirm_to = seq;
    c->confirm_is_nack = is_nack;
    link_unconfirmed(c);
}

/* -- one publishing -------------------------------------------------------------------------- */

#define METHOD AMQP_BASIC_PUBLISH_METHOD

/* Decimal digits, nothing else; -1 when it is none. */
static int64_t read_expiration(struct span text) {
    int64_t v = 0;
    if (text.n == 0 || text.n > 15)
        return -1;
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] < '0' || text.p[i] > '9')
            return -1;
        v = v * 10 + (text.p[i] - '0');
    }
    return v <= EXPIRATION_MAX ? v : -1;
}

/* False: the channel failed. */
static bool check_properties(struct channel *c, const struct content_head *content,
                             int64_t *ret_expiration_ms) {
    const struct session *s = c->session;
    *ret_expiration_ms = -1;
    if (content_has(content, PLACE_USER_ID)) {
        struct span user = content_text(content, PLACE_USER_ID);
        if (!span_equal_str(user, s->user)) {
            channel_fail(c, CODE_PRECONDITION_FAILED, METHOD,
                         "user_id property set to '%.*s' but authenticated user was '%s'",
                         TEXT(span_cut_utf8(user, 64)), s->user);
            return false;
        }
    }
    if (content_has(content, PLACE_EXPIRATION)) {
        struct span text = content_text(content, PLACE_EXPIRATION);
        *ret_expiration_ms = read_expiration(text);
        if (*ret_expiration_ms < 0) {
            channel_fail(c, CODE_PRECONDITION_FAILED, METHOD,
                         "invalid expiration '%.*s': it must be a number of milliseconds, at most "
                         "%" PRId64,
                         TEXT(span_cut_utf8(text, 64)), EXPIRATION_MAX);
            return false;
        }
    }
    if (content->bad_keys) {
        channel_fail(c, CODE_PRECONDITION_FAILED, METHOD,
                     "invalid message: CC and BCC must be arrays of strings");
        return false;
    }
    return true;
}

/* False: the channel failed. */
static bool read_options(struct channel *c, const struct content_head *content,
                         struct message_new *m, bool *is_atomic) {
    const char *error = publish_options_read(content, m, is_atomic);
    if (error != NULL)
        channel_fail(c, CODE_PRECONDITION_FAILED, METHOD, "invalid message: %s", error);
    return error == NULL;
}

/* The keys of the method, CC and BCC. False: the channel failed. */
static bool read_keys(struct channel *c, const struct publication *p, struct envelope *v) {
    size_t n = 1;
    v->keys[0] = p->key;
    enum err e = content_keys(p->content->cc, v->keys, ENVELOPE_KEYS, &n);
    size_t shown = n;
    if (e == OK)
        e = content_keys(p->content->bcc, v->keys, ENVELOPE_KEYS, &n);
    if (e != OK) {
        channel_fail(c, CODE_PRECONDITION_FAILED, METHOD,
                     e == ERR_TOO_LARGE
                         ? "invalid message: CC and BCC have more than %d keys"
                         : "invalid message: a key of CC or BCC is longer than %d bytes",
                     e == ERR_TOO_LARGE ? ENVELOPE_KEYS - 1 : UINT8_MAX);
        return false;
    }
    v->key_count = (uint8_t)n;
    v->bcc_count = (uint8_t)(n - shown);
    return access_routing_keys(c, p->exchange, v->keys, n);
}

/* The headers as JSON, for headers exchanges and for people. */
static struct span read_headers(struct amqp *a, const struct content_head *content) {
    struct span wire = content_headers(content);
    if (wire.n <= 4)
        return (struct span){0};
    buf_clear(&a->json);
    headers_to_json(span_of(wire.p + 4, wire.n - 4), "BCC", &a->json);
    return buf_span(&a->json);
}

/* Where it died before, when its vhost takes the publisher's word for it: then its headers are those in
 * `without`. */
static const struct content_head *read_deaths(struct channel *c, const struct publication *p,
                                              struct envelope *v, struct content_head *without) {
    struct amqp *a = c->session->amqp;
    struct vhost_settings settings;
    v->death_count = 0;
    if (!p->content->has_deaths ||
        engine_vhost(a->service->engine, session_vhost(c->session), &settings) != OK ||
        !settings.reads_deaths || !content_take_deaths(p->content, v))
        return p->content;
    buf_clear(&a->headers);
    content_headers_without_deaths(p->content, &a->headers);
    *without = *p->content;
    without->values[PLACE_HEADERS] = buf_span(&a->headers);
    return without;
}

/* The property list to keep; the address of answers is filled in. False: the channel failed. */
static bool read_list(struct channel *c, const struct content_head *content, struct span *ret) {
    struct amqp *a = c->session->amqp;
    struct content_head with_address;
    uint8_t address[1 + UINT8_MAX];
    if (content_has(content, PLACE_REPLY_TO) &&
        span_equal_str(content_text(content, PLACE_REPLY_TO), REPLY_QUEUE)) {
        struct span name = reply_name(c);
        if (name.n == 0) {
            channel_fail(c, CODE_PRECONDITION_FAILED, METHOD, "fast reply consumer does not exist");
            return false;
        }
        address[0] = (uint8_t)name.n;
        memcpy(address + 1, name.p, name.n);
        with_address = *content;
        with_address.values[PLACE_REPLY_TO] = span_of(address, name.n + 1);
        content = &with_address;
    }
    buf_clear(&a->packed);
    content_properties(content, a->config.keeps_integers, &a->packed);
    *ret = buf_span(&a->packed);
    return true;
}

static enum published_how fail_publish(struct channel *c, const struct publication *p, enum err e) {
    struct span vhost = session_vhost(c->session);
    if (e == ERR_DISK_FULL || e == ERR_MEMORY_FULL)
        return PUBLISH_WAITS;
    if (e == ERR_NO_EXCHANGE)
        channel_fail(c, CODE_NOT_FOUND, METHOD, "no exchange '%.*s' in vhost '%.*s'",
                     TEXT(p->exchange), TEXT(vhost));
    else if (e == ERR_REFUSED)
        channel_fail(c, CODE_ACCESS_REFUSED, METHOD,
                     "cannot publish to internal exchange '%.*s' in vhost '%.*s'",
                     TEXT(p->exchange), TEXT(vhost));
    else
        channel_fail_err(c, METHOD, e);
    return PUBLISH_FAILED;
}

/* To an address of answers. */
static enum published_how publish_answer(struct channel *c, const struct publication *p) {
    if (!reply_deliver(c->session->amqp, p) && p->mandatory)
        handout_return(c, p);
    confirm(c, p->seq, false);
    return PUBLISH_DONE;
}

static bool is_other_message(void *id, const struct delivery *d) {
    return d->id != *(const uint64_t *)id;
}

static bool channel_holds(const void *channel, uint64_t id) {
    const struct channel *c = channel;
    return tx_settles(c, id) ||
           !unsettled_all(&c->unacked, 0, UINT64_MAX, UINT32_MAX, is_other_message, &id);
}

/* Translates the content; the spans borrow from the front end's buffers. False: the channel failed. */
static bool read_message(struct channel *c, const struct publication *p, struct message_new *m) {
    struct amqp *a = c->session->amqp;
    struct envelope *v = a->envelope;
    struct content_head without;
    const struct content_head *content = read_deaths(c, p, v, &without);
    v->flags = 0;
    v->native = span_of(NULL, 0);
    v->exchange = p->exchange;
    v->expiration = content_text(p->content, PLACE_EXPIRATION);
    if (!read_keys(c, p, v) || !read_list(c, content, &v->properties))
        return false;
    buf_clear(&a->packed_envelope);
    envelope_pack(&a->packed_envelope, v);
    m->envelope = buf_span(&a->packed_envelope);
    m->payload = p->body;
    m->headers = read_headers(a, content);
    m->priority = content_priority(p->content);
    return true;
}

/* `is_first`: the consumers of a full queue are served before it refuses the message. `trial`: NULL, or
 * this is a dry run (engine/publish.h). */
static enum published_how publish(struct channel *c, const struct publication *p, bool is_first,
                                  struct publish_trial *trial) {
    struct amqp *a = c->session->amqp;
    int64_t expiration_ms;
    if (!check_properties(c, p->content, &expiration_ms))
        return PUBLISH_FAILED;
    if (p->exchange.n == 0 && reply_is_address(p->key))
        return trial != NULL ? PUBLISH_DONE : publish_answer(c, p);
    struct message_new m = {.priority_is_hint = true,
                            .delay_ms = -1,
                            .ttl_ms = -1,
                            .ignores_memory_max = c->is_tx && trial == NULL};
    if (expiration_ms >= 0) /* 0 allows a delivery within the same millisecond */
        m.ttl_max_ms = expiration_ms > 0 ? expiration_ms : 1;
    bool is_atomic = false;
    if (!read_message(c, p, &m) || !read_options(c, p->content, &m, &is_atomic))
        return PUBLISH_FAILED;
    if (!scope_name(session_vhost(c->session), p->exchange, &a->name))
        return fail_publish(c, p, ERR_NO_EXCHANGE);
    /* Partial by default, as in RabbitMQ. A retry with an idempotency key could not complete a partial publish. */
    bool is_partial = !is_atomic && m.idempotency_key.n == 0;
    struct publish_rest *rest = &c->publishing->rest;
    struct publisher publisher = principal_publisher(a->service, &c->session->principal);
    publisher.connection = c->session;
    publisher.holds = channel_holds;
    publisher.channel = c;
    publisher.consumed_queue = buf_span(&c->session->consumed_queue);
    const struct publish request = {.topic = buf_span(&a->name),
                                    .messages = &m,
                                    .count = 1,
                                    .publisher = publisher,
                                    .envelope = a->envelope,
                                    .may_postpone = !c->is_tx || trial != NULL,
                                    .is_partial = is_partial,
                                    .consumers_first = is_first,
                                    .rest = is_partial && trial == NULL ? rest : NULL,
                                    .trial = trial};
    struct enqueued done;
    enum err e = engine_publish(a->service->engine, service_now(a->service), &request, &done);
    if (e == ERR_QUEUE_FULL && is_first) {
        service_serve(a->service);
        return publish(c, p, false, NULL);
    }
    if (e == ERR_UNCACHED) {
        if (trial == NULL)
            publish_resume_later(c);
        return PUBLISH_GOES_ON;
    }
    if (e != OK && e != ERR_QUEUE_FULL)
        return fail_publish(c, p, e);
    bool is_refused = e == ERR_QUEUE_FULL || done.refused > 0;
    if (trial != NULL)
        return is_refused ? PUBLISH_REFUSED : PUBLISH_DONE;
    if (rest->queues != NULL) {
        publish_resume_later(c);
        return PUBLISH_GOES_ON;
    }
    const bool is_unroutable = !is_refused && done.queues == 0 && !done.duplicate;
    a->unroutable_total += is_unroutable;
    if (p->mandatory && is_unroutable)
        handout_return(c, p);
    confirm(c, p->seq, is_refused);
    return is_refused ? PUBLISH_REFUSED : PUBLISH_DONE;
}

enum published_how publish_now(struct channel *c, const struct publication *p) {
    return publish(c, p, true, NULL);
}

enum published_how publish_try(struct channel *c, const struct publication *p,
                               struct publish_trial *trial) {
    return publish(c, p, false, trial);
}

/* -- receiving ------------------------------------------------------------------------------- */

void publish_begin(struct channel *c, const struct method *m) {
    const amqp_basic_publish_t *publish = m->decoded;
    struct publishing *w = c->publishing;
    if (publish->immediate) {
        channel_fail(c, CODE_NOT_IMPLEMENTED, METHOD, "immediate=true");
        return;
    }
    if (w == NULL) {
        w = c->publishing = mem_alloc(sizeof *w);
        buf_init(&w->header, FRAME_MAX_MOST);
        buf_init(&w->body, LIMIT_PAYLOAD_MOST);
    }
    c->session->has_published = true;
    w->is_open = true;
    w->has_header = false;
    w->mandatory = publish->mandatory;
    w->exchange_bytes = (uint8_t)publish->exchange.len;
    w->key_bytes = (uint8_t)publish->routing_key.len;
    memcpy(w->names, publish->exchange.bytes, publish->exchange.len);
    memcpy(w->names + publish->exchange.len, publish->routing_key.bytes, publish->routing_key.len);
    buf_clear(&w->body);
}

static struct publication publication_of(const struct publishing *w, struct span body) {
    return (struct publication){
        .exchange = span_of(w->names, w->exchange_bytes),
        .key = span_of(w->names + w->exchange_bytes, w->key_bytes),
        .mandatory = w->mandatory,
        .seq = w->seq,
        .content = &w->content,
        .body = body,
    };
}

static void keep_waiting(struct channel *c, struct span body) {
    struct publishing *w = c->publishing;
    if (body.p != w->body.p) {
        buf_clear(&w->body);
        buf_add_span(&w->body, body);
    }
    w->is_waiting = true;
}

static void finish(struct channel *c, struct span body) {
    struct publishing *w = c->publishing;
    const struct publication p = publication_of(w, body);
    enum published_how how = publish_now(c, &p);
    if (how == PUBLISH_WAITS || how == PUBLISH_GOES_ON)
        keep_waiting(c, body);
    if (how == PUBLISH_WAITS)
        session_wait_for_room(c);
    if (how == PUBLISH_DONE || how == PUBLISH_REFUSED)
        let_go(c);
}

bool publish_again(struct channel *c) {
    struct publishing *w = c->publishing;
    if (w == NULL || !w->is_waiting)
        return false;
    w->is_waiting = false;
    finish(c, buf_span(&w->body));
    method_pool_clear(c->session->amqp->pool);
    return true;
}

static void complete(struct channel *c, struct span body) {
    struct publishing *w = c->publishing;
    w->is_open = false;
    w->seq = c->confirms ? ++c->publish_seq : 0;
    const struct publication p = publication_of(w, body);
    if (!access_publish(c, p.exchange))
        return;
    if (!c->is_tx) {
        finish(c, body);
    } else if (tx_publish(c, &p, buf_span(&w->header))) {
        w->kept_bytes = 0;
        let_go(c);
    }
}

static void header_frame(struct channel *c, struct span payload) {
    struct publishing *w = c->publishing;
    struct session *s = c->session;
    buf_clear(&w->header);
    buf_add_span(&w->header, payload);
    if (content_head_read(buf_span(&w->header), &w->content) != OK) {
        session_fail(s, CODE_SYNTAX_ERROR, METHOD, "a content header that is ill-formed");
        return;
    }
    if (w->content.class_id != CONTENT_CLASS) {
        session_fail(s, CODE_UNEXPECTED_FRAME, METHOD,
                     "expected content header for class 60, got one for class %u instead",
                     w->content.class_id);
        return;
    }
    uint64_t n = w->content.body_bytes;
    if (n > BODY_ABSURD) {
        session_fail(s, CODE_FRAME_ERROR, METHOD, "a body of %" PRIu64 " bytes", n);
        return;
    }
    size_t max = s->amqp->service->limits.payload_bytes_most;
    if (n > max) {
        refusal_note(conn_loop(s->conn), SERVER_LIMIT_SIZE, conn_peer(s->conn));
        channel_fail(c, CODE_PRECONDITION_FAILED, METHOD,
                     "message size %" PRIu64 " is larger than configured max size %zu", n, max);
        return;
    }
    size_t bytes = payload.n + (size_t)n + w->exchange_bytes + w->key_bytes;
    if (!buffered_add(c, bytes))
        return;
    w->kept_bytes = bytes;
    w->has_header = true;
    if (n == 0)
        complete(c, (struct span){0});
}

static void body_frame(struct channel *c, struct span payload) {
    struct publishing *w = c->publishing;
    uint64_t left = w->content.body_bytes - w->body.n;
    if (payload.n > left) {
        session_fail(c->session, CODE_FRAME_ERROR, METHOD,
                     "body frame of %zu bytes where %" PRIu64 " are missing", payload.n, left);
        return;
    }
    if (w->body.n == 0 && payload.n == left) {
        complete(c, payload); /* without copying it */
        return;
    }
    buf_add_span(&w->body, payload);
    if (payload.n == left)
        complete(c, buf_span(&w->body));
}

void publish_frame(struct channel *c, const struct frame *f) {
    const struct publishing *w = c->publishing;
    bool is_header = f->type == FRAME_HEADER;
    if (!publish_is_open(c))
        session_fail(c->session, CODE_UNEXPECTED_FRAME, 0,
                     "expected method frame, got non method frame instead");
    else if (is_header == w->has_header)
        session_fail(c->session, CODE_UNEXPECTED_FRAME, METHOD,
                     is_header ? "expected content body, got non content body frame instead"
                               : "expected content header for class 60, got non content header "
                                 "frame instead");
    else if (is_header)
        header_frame(c, f->payload);
    else
        body_frame(c, f->payload);
    method_pool_clear(c->session->amqp->pool);
}

static void report_blocked_channel(struct channel *c) {
    struct amqp *a = c->session->amqp;
    const struct publishing *w = c->publishing;
    if (w == NULL)
        return;
    struct envelope *v = a->envelope;
    *v = (struct envelope){.exchange = span_of(w->names, w->exchange_bytes), .key_count = 1};
    v->keys[0] = span_of(w->names + w->exchange_bytes, w->key_bytes);
    if (!scope_name(session_vhost(c->session), v->exchange, &a->name))
        return;
    buf_clear(&a->packed_envelope);
    envelope_pack(&a->packed_envelope, v);
    const struct message_new empty = {
        .envelope = buf_span(&a->packed_envelope), .delay_ms = -1, .ttl_ms = -1};
    struct publish_trial trial = {0};
    const struct publish request = {.topic = buf_span(&a->name),
                                    .messages = &empty,
                                    .count = 1,
                                    .publisher =
                                        principal_publisher(a->service, &c->session->principal),
                                    .envelope = v,
                                    .is_partial = true,
                                    .trial = &trial};
    struct enqueued unused;
    const enum err refusal =
        engine_publish(a->service->engine, service_now(a->service), &request, &unused);
    (void)refusal;
}

void publish_report_blocked(struct session *s) {
    const bool was_reported = s->was_reported_blocked;
    s->was_reported_blocked = s->amqp->is_blocked && s->phase == OPEN && s->has_published;
    if (was_reported || !s->was_reported_blocked)
        return;
    for (uint32_t i = 0; i < s->channel_cap; i++)
        if (s->channels[i] != NULL)
            report_blocked_channel(s->channels[i]);
}
