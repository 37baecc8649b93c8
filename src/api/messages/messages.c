#include "api/access.h"
#include "api/front.h"
#include "api/messages/servicebus_view.h"
#include "api/messages/story.h"
#include "api/parts.h"
#include "api/view.h"
#include "base/json_merge.h"
#include "engine/prefetch.h"
#include "engine/waiting.h"
#include "model/arn.h"
#include "model/metadata/metadata.h"
#include "model/policy/pubsub_settings.h"
#include "model/policy/servicebus_settings.h"
#include "model/policy/sqs_settings.h"
#include "wire/pubsub/message.h"

#include <assert.h>
#include <inttypes.h>

static void reply_view(struct call *c, const struct message_view *m, unsigned flags) {
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_message_members(m, flags, c->now, &w);
    story_write_refusal(call_engine(c), m, &w);
    json_end(&w, '}');
}

enum err call_message(struct call *c, struct span queue, uint64_t id, unsigned flags,
                      struct message_view *ret) {
    struct engine *engine = call_engine(c);
    enum err e = parts_message(c->api, &c->principal, queue, id, flags, ret);
    if (e != OK)
        return e;
    engine_message_holder(engine, ret);
    engine_message_wait(engine, c->now, ret);
    return OK;
}

void call_show(struct call *c, uint64_t id) {
    struct message_view m;
    enum err e = call_message(c, (struct span){0}, id, 0, &m);
    if (e == OK)
        reply_view(c, &m, 0);
    else
        reply_error(&c->reply, e);
}

void call_refuse_full(struct call *c, uint64_t messages, uint64_t bytes) {
    struct small_limit l = engine_small_limit(call_engine(c), c->queue, messages, bytes);
    if (l.name)
        reply_problem(&c->reply, 413, "too large for the queue",
                      "%" PRIu64 " %s never fit: the queue's %s is %" PRIu64, l.asked, l.unit,
                      l.name, l.most);
    else
        reply_error(&c->reply, ERR_QUEUE_FULL);
}

void call_refuse_verb(struct call *c, enum err e) {
    enum state state;
    if (e == ERR_WRONG_STATE && engine_message_state(call_engine(c), c->queue, c->id, &state) == OK)
        reply_problem(&c->reply, problem_of(e).status, problem_of(e).title,
                      "message %" PRIu64 " is %s", c->id, state_name(state));
    else
        reply_error(&c->reply, e);
}

/* -- enqueue --------------------------------------------------------------------------------- */

/* The earlier message may be another producer's, so its content requires ACTION_READ. */
static void reply_duplicate(struct call *c, uint64_t id) {
    c->comes_again = !engine_prefetch(call_engine(c), &id, 1, PREFETCH_VIEW);
    if (c->comes_again)
        return;
    struct message_view m;
    if (engine_message_in_parts(call_engine(c), (struct span){0}, id, &m, NULL) != OK ||
        call_permits(c, ACTION_READ, m.queue)) {
        call_show(c, id);
        return;
    }
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_number(&w, "id", id);
    view_text(&w, "queue", c->queue);
    view_str(&w, "status", state_name(m.state));
    json_end(&w, '}');
}

void view_batch_members(struct json_writer *w, const struct enqueued *results, size_t count) {
    view_number(w, "count", count);
    json_name(w, "ids");
    json_begin(w, '[');
    size_t duplicates = 0;
    for (size_t i = 0; i < count; i++) {
        json_put_u64(w, results[i].id);
        duplicates += results[i].duplicate ? 1 : 0;
    }
    json_end(w, ']');
    view_number(w, "duplicates", duplicates);
}

static void reply_batch(struct call *c, const struct enqueued *enqueued, size_t count) {
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_batch_members(&w, enqueued, count);
    json_end(&w, '}');
    c->reply.status = 201;
}

enum err call_publish(struct call *c, const struct publish *p) {
    struct engine *engine = call_engine(c);
    struct publish request = *p;
    request.publisher = principal_publisher(c->service, &c->principal);
    request.may_postpone = true;
    enum err e = engine_publish(engine, c->now, &request, c->api->enqueued);
    c->comes_again = e == ERR_UNCACHED;
    if (e != ERR_QUEUE_FULL || engine_watched(engine, engine_full_queue(engine)) == NULL)
        return e;
    request.may_postpone = false;
    service_serve(c->service);
    reply_init(&c->reply, c->reply.body);
    return engine_publish(engine, c->now, &request, c->api->enqueued);
}

/* What is new in it finds no room. */
static void refuse_full(struct call *c, const struct enqueue_body *body) {
    uint64_t messages = 0, bytes = 0, id;
    for (size_t i = 0; i < body->count; i++) {
        const struct message_new *m = &body->items[i];
        if (m->idempotency_key.n > 0 &&
            engine_key_find(call_engine(c), c->now, c->queue, m->idempotency_key, &id) == OK)
            continue;
        messages++;
        bytes += m->payload.n;
    }
    call_refuse_full(c, messages, bytes);
}

static void enqueue(struct call *c, const struct enqueue_body *body) {
    struct api *api = c->api;
    enum err e = call_publish(
        c, &(struct publish){.queue = c->queue, .messages = body->items, .count = body->count});
    if (e == ERR_QUEUE_FULL) {
        refuse_full(c, body);
    } else if (e != OK) {
        reply_error(&c->reply, e);
    } else if (body->is_batch) {
        reply_batch(c, api->enqueued, body->count);
    } else if (api->enqueued[0].duplicate) {
        reply_duplicate(c, api->enqueued[0].id);
    } else {
        c->reply.status = 201;
        call_show(c, api->enqueued[0].id);
    }
}

/* The body of a repeated enqueue is ignored whatever it holds, so also when it is wrong. */
static void forgive_repeated(struct call *c) {
    struct span key = c->request->headers[HEADER_IDEMPOTENCY_KEY];
    if (key.n == 0 || key.n > LIMIT_IDEMPOTENCY_KEY)
        return;
    uint64_t id;
    if (engine_key_find(call_engine(c), c->now, c->queue, key, &id) != OK)
        return;
    reply_init(&c->reply, c->reply.body);
    reply_duplicate(c, id);
}

void handle_enqueue(struct call *c) {
    struct enqueue_body *body;
    if (call_enqueue_body(c, &body))
        enqueue(c, body);
    else if (!body->is_batch)
        forgive_repeated(c);
}

/* -- reading --------------------------------------------------------------------------------- */

void handle_message(struct call *c) {
    struct message_view m;
    enum err e = call_message(c, c->queue, c->id, VIEW_DECODED | VIEW_RESULT, &m);
    if (e == OK)
        reply_view(c, &m, VIEW_DETAIL);
    else
        reply_error(&c->reply, e);
}

/* The id and the attributes that a subscriber receives. */
static void view_as_pubsub(struct json_writer *w, struct message_view m, struct span root_project) {
    struct pubsub_message converted;
    m.payload = span_of(NULL, 0);
    pubsub_message_init(&converted, &m, root_project);
    const Ps__PubsubMessage *wire = &converted.wire;
    view_text(w, "pubsub_message_id", pb_span(wire->message_id));
    json_name(w, "pubsub_attributes");
    json_begin(w, '{');
    for (size_t i = 0; i < wire->n_attributes; i++)
        json_add_string(pb_span(wire->attributes[i]->key), pb_span(wire->attributes[i]->value),
                        w->out);
    json_end(w, '}');
    pubsub_message_release(&converted);
}

static void reply_with_protocol_ids(struct call *c, const struct message_view *m) {
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_message_members(m, VIEW_DETAIL, c->now, &w);
    struct queue_view q;
    struct span protocols =
        engine_queue_brief(call_engine(c), m->queue, &q) == OK ? q.protocols : span_of(NULL, 0);
    if (protocol_settings_has(protocols, &pubsub_schema))
        view_as_pubsub(&w, *m, c->service->pubsub_project);
    if (protocol_settings_has(protocols, &servicebus_schema))
        view_as_servicebus(&w, m);
    if (protocol_settings_has(protocols, &sqs_schema)) {
        char uuid[MESSAGE_UUID_SIZE];
        message_uuid_write(m->created_at, message_first_id(m), uuid);
        view_str(&w, "sqs_message_id", uuid);
    }
    story_write_refusal(call_engine(c), m, &w);
    json_end(&w, '}');
}

void handle_any_message(struct call *c) {
    struct message_view m;
    if (call_message(c, (struct span){0}, c->id, VIEW_DECODED | VIEW_RESULT, &m) == OK &&
        (call_permits(c, ACTION_READ, m.queue) ||
         (m.source.n > 0 && call_permits(c, ACTION_READ, m.source))))
        reply_with_protocol_ids(c, &m);
    else
        reply_problem(&c->reply, 404, problem_of(ERR_NO_MESSAGE).title,
                      "there is no message of that id in any queue");
}

void handle_payload(struct call *c) {
    struct message_view m;
    enum err e = call_message(c, c->queue, c->id, 0, &m);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    if (m.is_emptied) {
        reply_problem(&c->reply, 404, "payload gone",
                      m.is_damaged
                          ? "the message is damaged on the disk"
                          : "the message succeeded, and its payload was removed to free space");
        return;
    }
    c->reply.content_type = "application/octet-stream";
    if (m.payload_place != NULL)
        parts_are_all(c->api);
    else
        buf_add_span(c->reply.body, m.payload);
}

void handle_attempts(struct call *c) {
    struct message_view m;
    enum err e = engine_message_in_parts(call_engine(c), c->queue, c->id, &m, NULL);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    const bool has_traces = span_equal_str(request_header(c->request, "Nixie-Traces"), "yes");
    uint32_t total = m.deliveries, omitted = 0;
    uint64_t count = 0;
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    json_name(&w, "attempts");
    e = story_write(call_engine(c), c->queue, c->id, has_traces ? VIEW_TRACES : 0, &w, &count,
                    &omitted);
    assert(e == OK); /* it was read a moment ago */
    view_number(&w, "count", count);
    view_number(&w, "attempts_total", total);
    view_number(&w, "attempts_omitted", omitted);
    json_end(&w, '}');
}
