/* The calls that manage subscriptions. */
#include "protocols/pubsub/admin.h"

#include "base/json_member.h"
#include "engine/backlog.h"
#include "engine/sources.h"
#include "engine/topics.h"
#include "model/predicate/binding_filter.h"
#include "protocols/pubsub/subscription_draft.h"
#include "protocols/pubsub/subscription_view.h"
#include "push/push.h"
#include "service/consumers/consumer.h"

#include <inttypes.h>
#include <stdio.h>

/* Call after a subscription was created, changed or deleted. */
static void notify(struct rpc *c, struct span queue) {
    push_refresh(c->service->push, queue);
    consumers_refresh(c->service->consumers, queue);
}

static bool unsubscribe(struct rpc *c, struct span queue) {
    struct engine *e = c->service->engine;
    const struct act act = rpc_act(c);
    for (struct binding_new b; engine_oldest_binding(e, queue, &b);) {
        const struct subscription none = {.topic = pb_span(rpc_copy(c, b.source)), .queue = queue};
        bool existed;
        if (!rpc_check(c, engine_subscribe(e, c->now, &none, &act, &existed)))
            return false;
    }
    return true;
}

static void reply_subscription(struct rpc *c, struct span queue) {
    struct pubsub_subscription s;
    if (pubsub_subscription_load(c->service, queue, &s))
        rpc_reply(c, pubsub_subscription_describe(c, &s));
    else
        (void)pubsub_fail_not_found(c, queue);
}

void pubsub_get_subscription(struct rpc *c) {
    const Ps__NameRequest *request = c->request;
    struct pubsub_subscription s;
    if (pubsub_subscription_resolve(c, request->name, ACTION_INSPECT, &s))
        rpc_reply(c, pubsub_subscription_describe(c, &s));
}

/* -- creating -------------------------------------------------------------------------------- */

/* The calling token's id as JSON. It has 64 bits, so it is a string. */
static struct span creator_of(struct rpc *c) {
    char text[24];
    snprintf(text, sizeof text, "\"%016" PRIx64 "\"", c->principal.credential);
    return pb_span(rpc_copy(c, span_str(text)));
}

static bool create(struct rpc *c, struct span queue, struct span topic,
                   const struct queue_config *config) {
    const Ps__Subscription *request = c->request;
    const struct act act = rpc_act(c);
    struct buf arguments;
    buf_init(&arguments, SIZE_MAX);
    binding_filter_add(&arguments, pb_span(request->filter));
    const struct binding_new binding = {
        .source = topic, .destination = queue, .arguments = buf_span(&arguments)};
    enum err e = engine_subscription_create(c->service->engine, c->now, &binding, config, &act);
    buf_release(&arguments);
    if (e == ERR_NOT_EMPTY)
        return rpc_fail(c, GRPC_FAILED_PRECONDITION,
                        "A deleted subscription of this name still holds dead letters, and had "
                        "another value for enable_message_ordering. Choose another name, or "
                        "remove them with nixie queues NAME --delete --discard.");
    return rpc_check(c, e);
}

static void on_create_cancelled(struct rpc *c) {
    (void)c;
}

void pubsub_create_subscription(struct rpc *c) {
    static const struct rpc_hooks hooks = {.cancelled = on_create_cancelled,
                                           .step = pubsub_create_subscription};
    const Ps__Subscription *request = c->request;
    struct scoped_name name;
    struct exchange_view topic;
    struct queue_amqp_view existing;
    if (!pubsub_name_parse(c, request->name, RESOURCE_SUBSCRIPTION, &name))
        return;
    const struct span queue = scoped_span(&name);
    if (!rpc_authorize(c, ACTION_DECLARE, queue) || !rpc_authorize(c, ACTION_ROUTE_TO, queue) ||
        !pubsub_topic_resolve(c, request->topic, ACTION_CONSUME, &topic))
        return;
    if (engine_queue_amqp(c->service->engine, queue, &existing) == OK) {
        (void)pubsub_fail_exists(c, queue);
        return;
    }
    /* The backlog of a deleted subscription of this name is removed in steps. */
    if (!engine_queue_is_free(c->service->engine, queue)) {
        if (c->user == NULL)
            rpc_defer(c, &hooks, c);
        rpc_continue(c);
        return;
    }
    struct subscription_draft draft;
    struct queue_config config;
    draft_init(&draft, c, queue, NULL);
    if (request->detached)
        draft_set(&draft, "detached", span_str("true"));
    if (c->principal.kind == PRINCIPAL_NAMED_TOKEN)
        draft_set(&draft, "creator", creator_of(c));
    if (pubsub_refuse_unknown(c, &request->base) && draft_apply(&draft, request, NULL) &&
        draft_finish(&draft, &config) && pubsub_project_ensure(c, queue) &&
        create(c, queue, topic.name, &config) && (!request->detached || unsubscribe(c, queue))) {
        notify(c, queue);
        reply_subscription(c, queue);
    }
    draft_release(&draft);
}

/* -- changing -------------------------------------------------------------------------------- */

static bool save(struct rpc *c, struct span queue, const struct queue_config *config) {
    const struct act act = rpc_act(c);
    bool is_created;
    if (!rpc_check(c, engine_queue_configure(c->service->engine, c->now, queue, config, &act,
                                             &is_created)))
        return false;
    notify(c, queue);
    return true;
}

bool pubsub_subscription_store(struct rpc *c, const struct pubsub_subscription *s,
                               const char *setting, struct span value) {
    struct subscription_draft draft;
    struct queue_config config;
    draft_init(&draft, c, scoped_span(&s->name), &s->queue);
    draft_set(&draft, setting, value);
    bool is_saved = draft_finish(&draft, &config) && save(c, draft.queue, &config);
    draft_release(&draft);
    return is_saved;
}

static void on_update_cancelled(struct rpc *c) {
    (void)c; /* the engine completes the update */
}

static void repeat_call(struct rpc *c) {
    c->method->handle(c);
}

/* A new limit of attempts and a new retention also apply to the backlog. If that takes further steps, returns
 * false and repeats the call. */
static bool update_backlog(struct rpc *c, const struct subscription_draft *draft) {
    static const struct rpc_hooks hooks = {.cancelled = on_update_cancelled, .step = repeat_call};
    struct backlog_update *progress = c->user != NULL ? c->user : rpc_alloc(c, sizeof *progress);
    if (!rpc_check(c, engine_backlog_update(c->service->engine, c->now, draft->queue,
                                            &draft->policy, progress)))
        return false;
    if (progress->is_done)
        return true;
    if (c->user == NULL)
        rpc_defer(c, &hooks, progress);
    rpc_continue(c);
    return false;
}

static bool update(struct rpc *c, const struct pubsub_subscription *s,
                   const Ps__Subscription *fields, const Ps__FieldMask *mask) {
    struct subscription_draft draft;
    draft_init(&draft, c, scoped_span(&s->name), &s->queue);
    struct queue_config config;
    bool is_saved = draft_apply(&draft, fields, mask) && draft_finish(&draft, &config) &&
                    update_backlog(c, &draft) && save(c, draft.queue, &config);
    draft_release(&draft);
    return is_saved;
}

void pubsub_update_subscription(struct rpc *c) {
    const Ps__UpdateSubscriptionRequest *request = c->request;
    const Ps__Subscription *fields = request->subscription;
    struct pubsub_subscription s;
    if (pubsub_subscription_resolve(c, fields != NULL ? fields->name : pb_str(""), ACTION_CONFIGURE,
                                    &s) &&
        draft_check_mask(c, request->update_mask) && update(c, &s, fields, request->update_mask))
        reply_subscription(c, scoped_span(&s.name));
}

void pubsub_modify_push_config(struct rpc *c) {
    const Ps__ModifyPushConfigRequest *request = c->request;
    Ps__Subscription fields = PS__SUBSCRIPTION__INIT;
    Ps__FieldMask mask = PS__FIELD_MASK__INIT;
    ProtobufCBinaryData path = pb_str("push_config");
    fields.push_config = request->push_config;
    mask.paths = &path;
    mask.n_paths = 1;
    struct pubsub_subscription s;
    if (pubsub_subscription_resolve(c, request->subscription, ACTION_CONFIGURE, &s) &&
        update(c, &s, &fields, &mask))
        rpc_reply(c, NULL);
}

/* -- deleting and detaching ------------------------------------------------------------------ */

struct removal {
    struct scoped_name queue;
    uint64_t letter_cursor;
    struct purge purge;
};

static void on_removal_cancelled(struct rpc *c) {
    (void)c; /* each step can be repeated, so a retry completes the call */
}

static void begin_removal(struct rpc *c, const struct pubsub_subscription *s,
                          const struct rpc_hooks *hooks) {
    struct removal *r = rpc_alloc(c, sizeof *r);
    *r = (struct removal){.queue = s->name, .purge = {.scope = PURGE_ALL, .keeps_expired = true}};
    rpc_defer(c, hooks, r);
    hooks->step(c);
}

/* Returns false if the call has failed or needs another step. */
static bool keep_letters(struct rpc *c, struct removal *r) {
    bool is_done;
    if (!rpc_check(c,
                   engine_backlog_keep_letters(c->service->engine, c->now, scoped_span(&r->queue),
                                               &r->letter_cursor, &is_done)))
        return false;
    if (!is_done)
        rpc_continue(c);
    return is_done;
}

static void delete_step(struct rpc *c) {
    struct removal *r = c->user;
    const struct act act = rpc_act(c);
    const struct span queue = scoped_span(&r->queue);
    if (keep_letters(c, r) &&
        rpc_check(c, engine_queue_vacate(c->service->engine, c->now, queue, &act))) {
        notify(c, queue);
        rpc_reply(c, NULL);
    }
}

/* A token may delete a subscription that it created, unless that would remove an administrator's mask or push endpoint. */
static bool is_callers_own(struct rpc *c, const struct pubsub_subscription *s) {
    struct json *protocols = json_parse_stored(s->queue.protocols);
    struct json *extensions = json_parse_stored(s->queue.texts->extensions);
    const struct json *creator = json_get(json_get(protocols, "pubsub"), "creator");
    const struct span quoted = creator_of(c);
    bool is_own = c->principal.kind == PRINCIPAL_NAMED_TOKEN && json_is(creator, JSON_STRING) &&
                  span_equal(json_string(creator), span_of(quoted.p + 1, quoted.n - 2)) &&
                  !s->is_push && json_get(extensions, "mask") == NULL;
    json_free(protocols);
    json_free(extensions);
    return is_own;
}

void pubsub_delete_subscription(struct rpc *c) {
    static const struct rpc_hooks hooks = {.cancelled = on_removal_cancelled, .step = delete_step};
    const Ps__NameRequest *request = c->request;
    struct pubsub_subscription s;
    struct source_view source;
    if (!pubsub_subscription_resolve(c, request->name, ACTION_CONSUME, &s) ||
        (!is_callers_own(c, &s) && !rpc_authorize(c, ACTION_CONFIGURE, scoped_span(&s.name))))
        return;
    if (engine_source(c->service->engine, scoped_span(&s.name), &source))
        (void)rpc_fail(c, GRPC_FAILED_PRECONDITION,
                       "The queue belongs to a source. Remove it with nixie source remove.");
    else
        begin_removal(c, &s, &hooks);
}

static void detach_step(struct rpc *c) {
    struct removal *r = c->user;
    const struct act act = rpc_act(c);
    if (!keep_letters(c, r) ||
        !rpc_check(c, engine_queue_purge_some(c->service->engine, c->now, scoped_span(&r->queue),
                                              &act, &r->purge)))
        return;
    if (r->purge.is_over)
        rpc_reply(c, NULL);
    else
        rpc_continue(c);
}

void pubsub_detach_subscription(struct rpc *c) {
    static const struct rpc_hooks hooks = {.cancelled = on_removal_cancelled, .step = detach_step};
    const Ps__NameRequest *request = c->request;
    struct pubsub_subscription s;
    if (!pubsub_subscription_resolve(c, request->name, ACTION_CONFIGURE, &s))
        return;
    if (pubsub_subscription_store(c, &s, "detached", span_str("true")) &&
        unsubscribe(c, scoped_span(&s.name)))
        begin_removal(c, &s, &hooks);
}

/* -- listing --------------------------------------------------------------------------------- */

struct subscription_list {
    struct pubsub_page page;
    Ps__Subscription *subscriptions[PUBSUB_PAGE_MAX];
    struct span last_id;
};

static bool list_subscription(void *ctx, const struct queue_view *q) {
    struct subscription_list *list = ctx;
    struct rpc *c = list->page.call;
    struct pubsub_subscription s;
    if (pubsub_page_shows(&list->page, q->name) &&
        pubsub_subscription_load(c->service, q->name, &s) && pubsub_page_add(&list->page, 0)) {
        list->subscriptions[list->page.count - 1] = pubsub_subscription_describe(c, &s);
        list->last_id = resource_id(q->name);
    }
    return !list->page.has_more;
}

/* The page token is the id of the last subscription. */
void pubsub_list_subscriptions(struct rpc *c) {
    const Ps__ListRequest *request = c->request;
    struct subscription_list list = {0};
    if (!pubsub_page_begin(c, &list.page) ||
        !pubsub_project_parse(c, request->parent, &list.page.prefix))
        return;
    struct span token = pb_span(request->page_token);
    if (token.n > LIMIT_QUEUE_NAME || (token.n > 0 && token.p[0] < 'A')) {
        (void)rpc_fail(c, GRPC_INVALID_ARGUMENT, "page_token is invalid.");
        return;
    }
    /* Ids begin with a letter, so starting at "A" skips the "//" of other vhosts. */
    struct buf after;
    buf_init(&after, SIZE_MAX);
    buf_add_span(&after, scoped_span(&list.page.prefix));
    buf_add_span(&after, token.n > 0 ? token : span_str("A"));
    const struct queue_range range = {.prefix = scoped_span(&list.page.prefix),
                                      .after = buf_span(&after)};
    engine_queues_in(c->service->engine, &range, list_subscription, &list);
    buf_release(&after);
    Ps__ListSubscriptionsResponse response = PS__LIST_SUBSCRIPTIONS_RESPONSE__INIT;
    response.subscriptions = list.subscriptions;
    response.n_subscriptions = list.page.count;
    if (list.page.has_more)
        response.next_page_token = pb_bytes(list.last_id);
    rpc_reply(c, &response);
}
