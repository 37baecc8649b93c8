/* Publish, get and purge. */
#include "api/management/internal.h"
#include "api/management/properties.h"
#include "api/work.h"
#include "service/consumers/reply_limit.h"

#include "base/mem.h"
#include "engine/masking.h"
#include "engine/prefetch.h"

#include <stdlib.h>
#include <sys/param.h>

/* -- publish ---------------------------------------------------------------------------------- */

/* A token uses the default exchange through its access to the queue of each routing key. */
static bool may_publish(struct management_call *m, const struct published_message *p) {
    struct call *c = m->call;
    if (p->user_id.p != NULL && !span_equal(p->user_id, principal_name(c->service, &c->principal)))
        return management_deny(m, "user_id", p->user_id);
    if (!principal_is_role_based(&c->principal) || local_name(m->exchange).n > 0)
        return management_require(m, ACTION_PRODUCE, m->exchange);
    for (unsigned i = 0; i < p->envelope.key_count; i++) {
        if (!management_require_local(m, ACTION_PRODUCE, p->envelope.keys[i]))
            return false;
    }
    return true;
}

static void publish(struct management_call *m, const struct message_new *message) {
    struct call *c = m->call;
    if (message->payload.n > c->service->limits.payload_bytes_max) {
        reply_problem(&c->reply, 413, "payload too large",
                      "the payload must be at most %zu bytes (payload-max), but has %zu",
                      c->service->limits.payload_bytes_max, message->payload.n);
        return;
    }
    enum err e =
        call_publish(c, &(struct publish){.topic = m->exchange, .messages = message, .count = 1});
    management_finish(m, e, 200);
    if (e != OK)
        return;
    json_begin(&m->out, '{');
    view_flag(&m->out, "routed", c->api->enqueued[0].queues > 0 || c->api->enqueued[0].duplicate);
    json_end(&m->out, '}');
}

void management_publish(struct management_call *m) {
    struct published_message *p = published_message_read(&m->body, local_name(m->exchange));
    if (call_is_valid(m->call) && may_publish(m, p))
        publish(m, &p->message);
    published_message_free(p);
}

/* -- get -------------------------------------------------------------------------------------- */

enum ack_mode { ACK_REQUEUE, REJECT_REQUEUE, ACK, REJECT };

struct get {
    enum ack_mode mode;
    size_t count, truncate_bytes;
    bool is_base64;
    uint64_t remaining; /* ready messages */
};

static void write_message(struct json_writer *w, struct get *g, const struct message_view *m) {
    struct span payload = m->payload;
    payload.n = payload.n < g->truncate_bytes ? payload.n : g->truncate_bytes;
    bool is_text = !g->is_base64 && (payload.n <= LIMIT_PAYLOAD_AT_ONCE ? span_is_utf8(payload)
                                                                        : payload_is_text(payload));
    g->remaining -= g->remaining > 0;
    json_begin(w, '{');
    view_number(w, "payload_bytes", m->payload.n);
    view_flag(w, "redelivered",
              m->deliveries > m->deliveries_before + (m->state == STATE_PROCESSING));
    view_number(w, "message_count", g->remaining);
    write_message_properties(w, m);
    json_name(w, "payload");
    if (is_text)
        json_put_string(w, payload);
    else
        json_put_base64(w, payload);
    view_str(w, "payload_encoding", is_text ? "string" : "base64");
    json_end(w, '}');
}

/* Reads instead of claiming and returning, so that looking at a message never uses up its deliveries. */
static enum err peek(struct management_call *m, struct get *g) {
    struct call *c = m->call;
    struct engine *e = call_engine(c);
    const struct reply_account *account = connection_account(c->connection);
    const size_t page_bytes = reply_page_bytes(account);
    const size_t bytes_max = MIN(page_bytes, LIMIT_REPLY);
    size_t n = 0, bytes = 0;
    engine_list(e, m->queue,
                &(struct list){.state = STATE_PENDING, .kind = PENDING_READY, .limit = g->count},
                c->api->ids, &n);
    for (size_t i = 0, payloads = 0; i < n && payloads < bytes_max; i++) {
        if (!engine_prefetch_next(e, c->api->ids + i, n - i, PREFETCH_ALL))
            return ERR_UNCACHED;
        size_t payload = engine_claim_info(e, c->api->ids[i]).payload_bytes;
        if (MIN(payload, g->truncate_bytes) > reply_bytes_max(account))
            return ERR_MEMORY_FULL;
        payloads += payload;
    }
    for (size_t i = 0; i < n && bytes < bytes_max && m->out.out->n < page_bytes; i++) {
        struct message_view message;
        if (engine_message(e, m->queue, c->api->ids[i], &message) != OK)
            continue;
        bytes += message.payload.n + message.headers.n + message.envelope.n;
        engine_mask(e, &message);
        write_message(&m->out, g, &message);
    }
    return OK;
}

/* A message that cannot be settled is delivered again when its lease expires. */
static enum err consume(struct management_call *m, struct get *g) {
    struct call *c = m->call;
    struct engine *e = call_engine(c);
    const struct claim claim = {.count = g->count,
                                .bytes_max = LIMIT_REPLY,
                                .worker = span_cut_utf8(m->act.actor, LIMIT_WORKER)};
    size_t n = 0;
    enum err err = consumers_fetch_within(c->service->consumers, connection_account(c->connection),
                                          m->queue, &claim, NULL, c->api->ids, &n);
    if (err != OK || n == 0)
        return err;
    struct settle *items = mem_alloc(n * sizeof *items);
    for (size_t i = 0; i < n; i++) {
        struct message_view message;
        items[i] = (struct settle){.action = g->mode == ACK ? SETTLE_SUCCEED : SETTLE_REJECT,
                                   .id = c->api->ids[i],
                                   .delay_ms = -1};
        if (engine_message(e, m->queue, items[i].id, &message) == OK)
            write_message(&m->out, g, &message);
        else
            items[i].action = SETTLE_RETURN; /* it has become unreadable */
    }
    err = engine_settle(e, c->now, m->queue, items, n, c->api->results);
    free(items);
    return err;
}

void management_get(struct management_call *m) {
    static const char *const modes[] = {"ack_requeue_true", "reject_requeue_true",
                                        "ack_requeue_false", "reject_requeue_false", NULL};
    static const char *const encodings[] = {"auto", "base64", NULL};
    const struct fields *f = &m->body;
    int64_t count = field_int(f, "count", 1, INT32_MAX, 1);
    struct get g = {
        .mode = (enum ack_mode)field_choice(f, "ackmode", modes,
                                            field_bool(f, "requeue", true) ? ACK_REQUEUE : ACK),
        .count = count < LIMIT_BATCH ? (size_t)count : LIMIT_BATCH,
        .truncate_bytes = (size_t)field_int(f, "truncate", 0, INT32_MAX, INT32_MAX),
        .is_base64 = field_choice(f, "encoding", encodings, 0) == 1,
    };
    bool is_peek = g.mode == ACK_REQUEUE || g.mode == REJECT_REQUEUE;
    struct queue_view q;
    if (!call_is_valid(m->call) ||
        !management_require(m, is_peek ? ACTION_READ : ACTION_CONSUME, m->queue) ||
        !management_queue_is_usable(m) ||
        engine_queue_brief(call_engine(m->call), m->queue, &q) != OK)
        return;
    g.remaining = q.ready;
    json_begin(&m->out, '[');
    enum err e = is_peek ? peek(m, &g) : consume(m, &g);
    m->call->comes_again = e == ERR_UNCACHED;
    m->call->needs_memory = e == ERR_MEMORY_FULL;
    if (m->call->comes_again || m->call->needs_memory)
        return;
    json_end(&m->out, ']');
    management_finish(m, e, 200);
}

/* -- purge ------------------------------------------------------------------------------------ */

enum { PURGE_QUEUE, PURGE_ACTOR, PURGE_REASON, PURGE_TEXTS };

struct purge_work {
    struct work work; /* first */
    struct purge purge;
    struct span texts[PURGE_TEXTS];
    char *memory;
};

static bool purge_step(struct work *w) {
    struct purge_work *p = (struct purge_work *)w;
    struct service *s = w->api->service;
    const struct act act = {.actor = p->texts[PURGE_ACTOR], .reason = p->texts[PURGE_REASON]};
    enum err e =
        engine_queue_purge_some(s->engine, service_now(s), p->texts[PURGE_QUEUE], &act, &p->purge);
    w->reply.status = 204;
    if (e != OK)
        reply_error(&w->reply, e);
    return e != OK || p->purge.is_over;
}

static void purge_release(struct work *w) {
    free(((struct purge_work *)w)->memory);
    free(w);
}

void management_purge(struct management_call *m) {
    if (!management_queue_is_usable(m))
        return;
    struct purge_work *p = mem_alloc(sizeof *p);
    *p = (struct purge_work){.work = {.step = purge_step, .release = purge_release},
                             .purge.scope = PURGE_READY,
                             .texts = {m->queue, m->act.actor, m->act.reason}};
    p->memory = spans_keep(p->texts, PURGE_TEXTS);
    work_begin(m->call, &p->work);
}
