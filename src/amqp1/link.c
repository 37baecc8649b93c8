/* Links: attach and detach, credit, and the transfers of messages.
 *
 * L1 A link is freed only when the peer detaches it or its session ends, never by a call of the owner.
 * L2 A link that this end has detached keeps its handles until then, and its frames are ignored. */
#include "amqp1/internal.h"

#include "base/mem.h"
#include "wire/amqp1/reader.h"

#include <assert.h>
#include <stdlib.h>

enum {
    TAG_BYTES_MAX = 32,       /* of delivery tags and transaction ids, by the standard */
    TRANSFER_HEAD_BYTES = 128 /* at least a transfer frame without its payload */
};

/* A message whose transfer is incomplete. */
struct amqp1_partial {
    struct amqp1_delivery delivery;
    uint8_t tag[TAG_BYTES_MAX], transaction[TAG_BYTES_MAX];
    struct buf bytes;
};

static const struct amqp1_hooks *hooks_of(const struct amqp1_link *l) {
    return l->session->connection->config.hooks;
}

static void partial_free(struct amqp1_connection *c, struct amqp1_partial *p) {
    if (p == NULL)
        return;
    c->partial_bytes -= p->bytes.n;
    buf_release(&p->bytes);
    free(p);
}

/* -- attach ---------------------------------------------------------------------------------- */

static struct amqp1_link *link_new(struct amqp1_session *s, struct span name,
                                   enum amqp1_role role) {
    uint32_t handle = id_table_first_free(&s->local_links);
    if (handle > s->peer_handle_max)
        return NULL;
    struct amqp1_link *l = mem_alloc(sizeof *l + name.n);
    if (name.n > 0)
        memcpy(l + 1, name.p, name.n);
    l->name = span_of(l + 1, name.n);
    l->session = s;
    l->role = role;
    l->handle = handle;
    buf_init(&l->request, SIZE_MAX);
    id_table_set(&s->local_links, handle, l);
    s->connection->link_count++;
    return l;
}

static void write_attach(struct amqp1_link *l, const struct amqp1_attach *attach) {
    struct amqp1_frame f = {.kind = AMQP1_ATTACH, .attach = *attach};
    f.attach.handle = l->handle;
    f.attach.role = l->role;
    f.attach.initial_delivery_count = 0;
    amqp1_session_write(l->session, &f);
    l->has_sent_attach = true;
    l->is_attach_queued = l->session->backlog.n > 0;
    l->message_bytes_max = attach->message_bytes_max;
    buf_release(&l->request);
}

struct amqp1_link *amqp1_attach(struct amqp1_session *s, const struct amqp1_attach *attach,
                                void *user) {
    struct amqp1_link *l = link_new(s, attach->name, attach->role);
    if (l != NULL) {
        l->user = user;
        write_attach(l, attach);
    }
    return l;
}

struct amqp1_attach amqp1_request(const struct amqp1_link *l) {
    struct span bytes = buf_span(&l->request);
    struct amqp1_frame f;
    enum amqp1_frame_result result = amqp1_frame_read(&bytes, UINT32_MAX, &f);
    assert(result == AMQP1_FRAME_OK);
    return f.attach;
}

void amqp1_accept(struct amqp1_link *l, uint64_t message_bytes_max, struct span filter,
                  struct span properties) {
    struct amqp1_attach answer = amqp1_request(l);
    answer.message_bytes_max = message_bytes_max;
    answer.source.filter = filter;
    answer.properties = properties;
    write_attach(l, &answer);
}

/* The link that this end initiated, and that the peer's attach answers. */
static struct amqp1_link *find_initiated(const struct amqp1_session *s,
                                         const struct amqp1_attach *a) {
    for (uint32_t i = 0; i < s->local_links.cap; i++) {
        struct amqp1_link *l = s->local_links.items[i];
        if (l != NULL && !l->has_received_attach && l->role != a->role &&
            span_equal(l->name, a->name))
            return l;
    }
    return NULL;
}

void amqp1_link_receive_attach(struct amqp1_session *s, const struct amqp1_frame *f) {
    struct amqp1_connection *c = s->connection;
    const struct amqp1_attach *a = &f->attach;
    struct amqp1_link *l = NULL;
    if (a->name.n > AMQP1_LINK_NAME_BYTES_MAX || c->link_count >= AMQP1_LINKS_MAX) {
        amqp1_close(c, "amqp:resource-limit-exceeded",
                    "too many links, or a link name is too long");
        return;
    }
    if (a->handle < AMQP1_SESSION_LINKS_MAX && id_table_get(&s->remote_links, a->handle) == NULL &&
        (l = find_initiated(s, a)) == NULL)
        l = link_new(s, a->name, a->role == AMQP1_SENDER ? AMQP1_RECEIVER : AMQP1_SENDER);
    if (l == NULL) {
        amqp1_close(c, "amqp:connection:framing-error",
                    "the handle is in use or exceeds handle-max");
        return;
    }
    id_table_set(&s->remote_links, a->handle, l);
    l->has_received_attach = true;
    l->peer_message_bytes_max = a->message_bytes_max;
    if (l->role == AMQP1_RECEIVER)
        l->delivery_count = a->initial_delivery_count;
    if (!l->has_sent_attach)
        amqp1_frame_write(f, &l->request);
    if (!l->is_detached)
        hooks_of(l)->attached(l, a);
}

/* -- detach ---------------------------------------------------------------------------------- */

static void stop(struct amqp1_link *l) {
    l->is_detached = true;
    l->credit = 0;
    if (l->unsettled > 0)
        sent_remove_link(&l->session->sent, l);
    l->unsettled = 0;
    partial_free(l->session->connection, l->partial);
    l->partial = NULL;
}

static void write_detach(struct amqp1_link *l, bool is_closed, const struct amqp1_error *error) {
    if (!l->has_sent_attach) {
        struct amqp1_attach refusal = amqp1_request(l);
        refusal.source = refusal.target = (struct amqp1_terminus){0};
        refusal.properties = span_of(NULL, 0);
        write_attach(l, &refusal);
    }
    struct amqp1_frame f = {.kind = AMQP1_DETACH,
                            .detach = {.handle = l->handle, .is_closed = is_closed}};
    if (error != NULL)
        f.detach.error = *error;
    amqp1_session_write(l->session, &f);
}

void amqp1_detach(struct amqp1_link *l, const struct amqp1_error *error) {
    assert(!l->is_detached);
    write_detach(l, true, error);
    stop(l);
}

static void fail(struct amqp1_link *l, const char *condition, const char *description) {
    const struct amqp1_error error = {.condition = span_str(condition),
                                      .description = span_str(description)};
    hooks_of(l)->detached(l, &error);
    amqp1_detach(l, &error);
}

void amqp1_link_receive_detach(struct amqp1_link *l, const struct amqp1_detach *detach) {
    if (!l->is_detached) {
        hooks_of(l)->detached(l, &detach->error);
        write_detach(l, detach->is_closed, NULL);
        stop(l);
    }
    amqp1_link_free(l, NULL);
}

void amqp1_link_free(struct amqp1_link *l, const struct amqp1_error *error) {
    if (!l->is_detached)
        hooks_of(l)->detached(l, error);
    stop(l);
    id_table_set(&l->session->local_links, l->handle, NULL);
    l->session->connection->link_count--;
    buf_release(&l->request);
    free(l);
}

/* -- credit ---------------------------------------------------------------------------------- */

void amqp1_grant(struct amqp1_link *l, uint32_t credit, bool drain) {
    assert(l->role == AMQP1_RECEIVER && l->has_sent_attach);
    l->credit = credit;
    l->is_draining = drain;
    if (!l->is_attach_queued)
        amqp1_session_write_flow(l->session, l);
}

static uint32_t subtract(uint32_t credit, uint32_t deliveries) {
    return deliveries > INT32_MAX ? credit : credit > deliveries ? credit - deliveries : 0;
}

void amqp1_link_receive_flow(struct amqp1_link *l, const struct amqp1_flow *flow) {
    const struct amqp1_value properties = amqp1_decode(flow->properties);
    if (amqp1_map_get(&properties, "txn-id").type != AMQP1_NULL) {
        fail(l, "amqp:not-implemented", "transactional acquisition is not supported");
        return;
    }
    uint32_t count = flow->delivery_count != AMQP1_ABSENT ? (uint32_t)flow->delivery_count : 0;
    if (l->role == AMQP1_SENDER && flow->credit != AMQP1_ABSENT) {
        l->credit = subtract((uint32_t)flow->credit, l->delivery_count - count);
        l->is_draining = flow->drain;
    } else if (l->role == AMQP1_RECEIVER && l->is_draining &&
               flow->delivery_count != AMQP1_ABSENT) {
        l->credit = subtract(l->credit, count - l->delivery_count);
        l->delivery_count = count;
        l->is_draining = l->credit > 0;
    }
    if (flow->echo && l->has_sent_attach && l->session->backlog.n == 0)
        amqp1_session_write_flow(l->session, l);
    hooks_of(l)->flow(l);
}

uint32_t amqp1_room(const struct amqp1_link *l) {
    const struct amqp1_session *s = l->session;
    if (!l->has_sent_attach || s->connection->phase != AMQP1_OPENED ||
        s->sent.live >= AMQP1_UNSETTLED_MAX)
        return 0;
    uint32_t room = AMQP1_UNSETTLED_MAX - s->sent.live;
    room = s->peer_window < room ? s->peer_window : room;
    return l->credit < room ? l->credit : room;
}

/* With a backlog, the answer would overtake transfers; `flow` is called again when it is sent. */
void amqp1_drained(struct amqp1_link *l) {
    if (!l->is_draining || !l->has_sent_attach || l->session->backlog.n > 0)
        return;
    l->delivery_count += l->credit;
    l->credit = 0;
    amqp1_session_write_flow(l->session, l);
    l->is_draining = false;
}

/* -- transfers ------------------------------------------------------------------------------- */

uint32_t amqp1_send(struct amqp1_link *l, const struct amqp1_delivery *d) {
    struct amqp1_session *s = l->session;
    assert(l->role == AMQP1_SENDER && l->has_sent_attach && l->credit > 0);
    uint32_t id = s->next_delivery_id++;
    l->credit--;
    l->delivery_count++;
    if (!d->is_settled) {
        sent_add(&s->sent, l, id, d->tag);
        l->unsettled++;
    }
    struct amqp1_frame f = {.kind = AMQP1_TRANSFER,
                            .transfer = {.handle = l->handle,
                                         .delivery_id = id,
                                         .tag = d->tag,
                                         .format = d->format,
                                         .is_settled = d->is_settled,
                                         .state.transaction = d->transaction}};
    size_t chunk = s->connection->peer_frame_bytes_max - TRANSFER_HEAD_BYTES, at = 0;
    do {
        f.transfer.has_more = d->message.n - at > chunk;
        f.payload = span_of(d->message.p + at, f.transfer.has_more ? chunk : d->message.n - at);
        amqp1_session_write(s, &f);
        at += chunk;
    } while (f.transfer.has_more);
    return id;
}

static struct span keep(uint8_t to[static TAG_BYTES_MAX], struct span s) {
    return s.p != NULL ? span_of(memcpy(to, s.p, s.n), s.n) : s;
}

static struct amqp1_partial *partial_new(const struct amqp1_delivery *first) {
    struct amqp1_partial *p = mem_alloc(sizeof *p);
    p->delivery = *first;
    p->delivery.tag = keep(p->tag, first->tag);
    p->delivery.transaction = keep(p->transaction, first->transaction);
    buf_init(&p->bytes, SIZE_MAX);
    return p;
}

static void receive_part(struct amqp1_link *l, const struct amqp1_frame *f) {
    struct amqp1_connection *c = l->session->connection;
    struct amqp1_partial *p = l->partial;
    buf_add_span(&p->bytes, f->payload);
    c->partial_bytes += f->payload.n;
    p->delivery.is_settled |= f->transfer.is_settled;
    if (f->transfer.has_more && !f->transfer.is_aborted) {
        amqp1_check_buffered(c);
        return;
    }
    l->partial = NULL;
    p->delivery.message = buf_span(&p->bytes);
    if (f->transfer.is_aborted)
        hooks_of(l)->flow(l); /* it used credit */
    else
        hooks_of(l)->message(l, &p->delivery);
    if (!c->is_postponed) {
        partial_free(c, p);
        return;
    }
    l->partial = p;
    p->bytes.n -= f->payload.n;
    c->partial_bytes -= f->payload.n;
}

void amqp1_link_receive_transfer(struct amqp1_link *l, const struct amqp1_frame *f) {
    const struct amqp1_transfer *t = &f->transfer;
    size_t bytes = f->payload.n + (l->partial != NULL ? l->partial->bytes.n : 0);
    if (l->role != AMQP1_RECEIVER || (l->partial == NULL && t->delivery_id == AMQP1_ABSENT) ||
        t->tag.n > TAG_BYTES_MAX || t->state.transaction.n > TAG_BYTES_MAX) {
        amqp1_close(l->session->connection, "amqp:invalid-field", "invalid transfer");
    } else if (l->partial == NULL && l->credit == 0) {
        fail(l, "amqp:link:transfer-limit-exceeded", "a transfer was sent without credit");
    } else if (l->message_bytes_max > 0 && bytes > l->message_bytes_max) {
        fail(l, "amqp:link:message-size-exceeded",
             "the message exceeds the link's max-message-size");
    } else if (l->partial != NULL) {
        receive_part(l, f);
    } else {
        const struct amqp1_delivery d = {.id = (uint32_t)t->delivery_id,
                                         .format = t->format,
                                         .is_settled = t->is_settled,
                                         .tag = t->tag,
                                         .transaction = t->state.transaction,
                                         .message = f->payload};
        l->credit--;
        l->delivery_count++;
        if (!t->has_more && !t->is_aborted) {
            hooks_of(l)->message(l, &d);
            if (l->session->connection->is_postponed) {
                l->credit++;
                l->delivery_count--;
            }
            return;
        }
        l->partial = partial_new(&d);
        receive_part(l, f);
    }
}
