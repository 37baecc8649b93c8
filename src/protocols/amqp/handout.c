/* Messages as they go to clients: deliver, get-ok, return. */
#include "base/be.h"
#include "protocols/amqp/content_write.h"
#include "protocols/amqp/front.h"
#include "protocols/amqp/publish_options.h"

#include "model/metadata/properties.h"
#include "model/scope.h"

#include <assert.h>

/* The envelope of a message, NULL when it came by another way than AMQP. */
static const struct envelope *open_envelope(struct amqp *a, const struct message_view *m) {
    if (m->envelope.n == 0)
        return NULL;
    enum err e = envelope_unpack(m->envelope, a->envelope);
    assert(e == OK); /* its record's checksum was right */
    return a->envelope;
}

/* RabbitMQ counts on in quorum queues only. */
static bool counts_on(const struct message_view *m, const struct envelope *v, bool is_quorum) {
    struct span vhost, queue;
    scope_split(m->queue, &vhost, &queue);
    for (unsigned i = 0; is_quorum && v != NULL && i < v->death_count; i++)
        if (span_equal(v->deaths[i].queue, queue))
            return true;
    return false;
}

/* How often it was handed out before, since it came to this queue; when it comes back to it, by way of a
 * queue to wait in, for instance, since ever: a worker that counts its attempts must be able to. */
static uint32_t returns_of(const struct message_view *m, const struct envelope *v, bool is_quorum) {
    uint32_t here = m->deliveries - (counts_on(m, v, is_quorum) ? 0 : m->deliveries_before);
    return here > 0 ? here - 1 : 0;
}

static void write_method(struct buf *out, const struct handout *h, struct span exchange,
                         struct span key, bool redelivered) {
    if (h->is_get) {
        amqp_basic_get_ok_t ok = {
            .delivery_tag = h->tag,
            .redelivered = redelivered,
            .exchange = method_bytes(exchange),
            .routing_key = method_bytes(key),
            .message_count = h->ready,
        };
        method_write(out, h->channel->number, AMQP_BASIC_GET_OK_METHOD, &ok);
        return;
    }
    amqp_basic_deliver_t deliver = {
        .consumer_tag = method_bytes(h->consumer_tag),
        .delivery_tag = h->tag,
        .redelivered = redelivered,
        .exchange = method_bytes(exchange),
        .routing_key = method_bytes(key),
    };
    method_write(out, h->channel->number, AMQP_BASIC_DELIVER_METHOD, &deliver);
}

static bool has_idempotency_key(struct span headers) {
    static const char name[] = "\"" IDEMPOTENCY_KEY_HEADER "\":";
    return headers.n > 0 && memmem(headers.p, headers.n, name, strlen(name)) != NULL;
}

void handout_write(struct buf *out, const struct handout *h) {
    struct session *s = h->channel->session;
    const struct message_view *m = h->message;
    const struct envelope *v = open_envelope(s->amqp, m);
    struct span exchange = {0}, key;
    if (v != NULL && v->key_count > 0) {
        exchange = v->exchange;
        key = v->keys[0];
    } else {
        struct span vhost;
        scope_split(m->queue, &vhost, &key);
    }
    uint32_t returns = returns_of(m, v, h->is_quorum);
    write_method(out, h, exchange, key, returns > 0);
    struct content_out content = {
        .body_bytes = m->payload.n,
        .envelope = v,
        .headers = m->headers,
        /* Of one that came by HTTP and died its way through an exchange, for instance. */
        .replaces_headers = v != NULL && !properties_have_headers(v->properties),
        .priority = m->priority,
        .has_id = h->with_ids,
        .names_original = has_idempotency_key(m->headers),
        .id = m->id,
        .publish_id = m->publish_id,
        .lease = m->deliveries,
        .lease_origin = m->lease_origin,
    };
    if (m->provenance.n > 0) {
        uint8_t flags = v != NULL ? v->flags : 0;
        content.key = m->key.n > 0 ? m->key : span_str(flags & ENVELOPE_EMPTY_KEY ? "" : NULL);
        content.is_payload_null = flags & ENVELOPE_NULL_PAYLOAD;
    }
    if (h->is_quorum)
        content.delivery_count = content.acquired_count = returns;
    content_write(out, h->channel->number, &content, s->frame_max);
    if (h->payload == NULL)
        content_write_body(out, h->channel->number, m->payload, s->frame_max);
    else if (out == &s->held.back)
        body_add(s, h->channel->number, h->payload);
    else
        log_part_free(h->payload); /* nobody is told any more */
}

/* A header frame of a property list as it came from another client of ours. */
static void write_header(struct buf *out, uint16_t channel, uint64_t body_bytes,
                         struct span properties) {
    size_t mark = frame_begin(out, FRAME_HEADER, channel);
    be_add16(out, CONTENT_CLASS);
    be_add16(out, 0);
    be_add64(out, body_bytes);
    if (properties.n > 0)
        buf_add_span(out, properties);
    else
        be_add16(out, 0);
    frame_end(out, mark);
}

void handout_return(struct channel *c, const struct publication *p) {
    struct buf *out = session_out(c->session, true);
    amqp_basic_return_t back = {
        .reply_code = CODE_NO_ROUTE,
        .reply_text = method_str("NO_ROUTE"),
        .exchange = method_bytes(p->exchange),
        .routing_key = method_bytes(p->key),
    };
    method_write(out, c->number, AMQP_BASIC_RETURN_METHOD, &back);
    write_header(out, c->number, p->body.n, p->content->properties);
    content_write_body(out, c->number, p->body, c->session->frame_max);
}

void handout_reply(struct channel *to, struct span tag, const struct publication *p,
                   struct span properties) {
    struct session *s = to->session;
    /* From memory to memory: there is nothing on disk to wait for. */
    struct buf *out = session_out(s, false);
    amqp_basic_deliver_t deliver = {
        .consumer_tag = method_bytes(tag),
        .delivery_tag = ++to->delivery_tag,
        .exchange = method_bytes(p->exchange),
        .routing_key = method_bytes(p->key),
    };
    method_write(out, to->number, AMQP_BASIC_DELIVER_METHOD, &deliver);
    struct envelope *v = s->amqp->envelope;
    v->properties = properties;
    v->expiration = (struct span){0};
    v->death_count = 0;
    const struct content_out content = {.body_bytes = p->body.n, .envelope = v};
    content_write(out, to->number, &content, s->frame_max);
    content_write_body(out, to->number, p->body, s->frame_max);
}
