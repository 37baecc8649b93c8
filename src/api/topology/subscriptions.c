#include "api/access.h"
#include "api/topology/topics.h"
#include "api/topology/topology_body.h"
#include "api/view.h"
#include "model/predicate/binding_filter.h"
#include "model/scope.h"

static void view_arguments(struct json_writer *w, struct span arguments) {
    struct buf filter, headers;
    buf_init(&filter, SIZE_MAX);
    buf_init(&headers, SIZE_MAX);
    binding_filter_split(arguments, &filter, &headers);
    json_name(w, "headers");
    json_put_raw(w, buf_span(&headers));
    if (filter.n > 0)
        view_text(w, "filter", buf_span(&filter));
    buf_clear(&filter);
    if (binding_rules_text(arguments, &filter)) {
        json_name(w, "rules");
        json_put_raw(w, buf_span(&filter));
    }
    buf_release(&filter);
    buf_release(&headers);
}

static bool list_binding(void *ctx, uint64_t number, const struct binding_new *b) {
    struct topic_page *p = ctx;
    if (!call_permits(p->call, ACTION_INSPECT, b->destination) || !topic_page_add(p, number))
        return !p->has_more;
    json_begin(&p->w, '{');
    view_text(&p->w, b->to_exchange ? "to_topic" : "queue", b->destination);
    if (span_is_utf8(b->key)) {
        view_text(&p->w, "routing_key", b->key);
    } else {
        json_name(&p->w, "routing_key_base64");
        json_put_base64(&p->w, b->key);
    }
    view_arguments(&p->w, b->arguments);
    json_end(&p->w, '}');
    return true;
}

void handle_subscriptions(struct call *c) {
    struct exchange_view x;
    struct topic_page page;
    if (!call_topic(c, ACTION_INSPECT, &x) || !topic_page_begin(&page, c, "subscriptions"))
        return;
    engine_topic_bindings(call_engine(c), c->key, page.after, list_binding, &page);
    topic_page_end(&page);
}

static void reply_subscription(struct call *c, const struct subscription *s, unsigned status) {
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_text(&w, "topic", s->topic);
    view_text(&w, "queue", s->queue);
    json_name(&w, "routing_keys");
    json_begin(&w, '[');
    for (size_t i = 0; i < s->key_count; i++)
        json_put_string(&w, s->keys[i]);
    json_end(&w, ']');
    view_arguments(&w, s->arguments);
    json_end(&w, '}');
    c->reply.status = status;
}

static void subscribe(struct call *c, const struct subscription *s) {
    struct span topic_vhost, queue_vhost, name;
    scope_split(s->topic, &topic_vhost, &name);
    scope_split(s->queue, &queue_vhost, &name);
    if (s->key_count > 0 && !span_equal(topic_vhost, queue_vhost))
        field_error_add(&c->api->errors, "", "queue", "conflict",
                        "must be in the vhost of the topic");
    struct act act;
    bool existed;
    if (!call_topic_act(c, &act, NULL))
        return;
    enum err e = engine_subscribe(call_engine(c), c->now, s, &act, &existed);
    if (e != OK)
        reply_error(&c->reply, e);
    else if (s->key_count > 0)
        reply_subscription(c, s, existed ? 200 : 201);
    else if (existed)
        c->reply.status = 204;
    else
        reply_problem(&c->reply, 404, "no such subscription",
                      "the queue is not subscribed to the topic");
}

void handle_subscription_put(struct call *c) {
    struct exchange_view x;
    const struct json *body;
    if (!call_topic(c, ACTION_CONSUME, &x) || !call_body(c, false, &body))
        return;
    struct subscription s = {.topic = c->key, .queue = c->queue};
    subscription_read(&s, x.type,
                      &(struct fields){.object = body, .prefix = "", .errors = &c->api->errors},
                      &c->api->policy);
    subscribe(c, &s);
}

void handle_subscription_delete(struct call *c) {
    struct exchange_view x;
    if (call_topic(c, ACTION_CONSUME, &x))
        subscribe(c, &(struct subscription){.topic = c->key, .queue = c->queue});
}
