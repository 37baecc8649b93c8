/* The calls that manage topics. */
#include "protocols/pubsub/admin.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "engine/archive.h"
#include "engine/topics.h"
#include "model/policy/pubsub_settings.h"
#include "model/topic.h"
#include "protocols/pubsub/subscription.h"
#include "service/topic_access.h"

static const char *const mutable_fields[] = {
    "labels",          "message_retention_duration",     "message_storage_policy", "kms_key_name",
    "schema_settings", "ingestion_data_source_settings", "message_transforms",     NULL};

/* -- settings -------------------------------------------------------------------------------- */

/* NULL if the topic has none. */
static Ps__StoragePolicy *describe_storage(struct rpc *c, const struct json *settings) {
    const struct json *regions = json_get(settings, "storage_regions");
    const size_t count = json_is(regions, JSON_ARRAY) ? json_count(regions) : 0;
    const bool is_enforced = member_is_true(settings, "enforce_in_transit");
    if (count == 0 && !is_enforced)
        return NULL;
    Ps__StoragePolicy *p = rpc_alloc(c, sizeof *p);
    ps__storage_policy__init(p);
    p->enforce_in_transit = is_enforced;
    p->allowed_persistence_regions =
        count > 0 ? rpc_alloc(c, count * sizeof *p->allowed_persistence_regions) : NULL;
    for (size_t i = 0; i < count; i++)
        if (json_is(json_at(regions, i), JSON_STRING))
            p->allowed_persistence_regions[p->n_allowed_persistence_regions++] =
                rpc_copy(c, json_string(json_at(regions, i)));
    return p;
}

static Ps__Topic *describe(struct rpc *c, const struct exchange_view *x) {
    struct json *protocols = topic_protocols_parse(x->arguments);
    const struct json *settings = json_get(protocols, "pubsub");
    Ps__Topic *t = rpc_alloc(c, sizeof *t);
    ps__topic__init(t);
    t->name = pubsub_name_format(c, x->name, RESOURCE_TOPIC);
    t->labels = pubsub_labels_of(c, json_get(settings, "labels"), &t->n_labels);
    t->message_storage_policy = describe_storage(c, settings);
    int64_t retention_ms = engine_topic_retention_ms(c->service->engine, x->name);
    if (retention_ms > 0)
        t->message_retention_duration = pubsub_duration_new(c, retention_ms);
    json_free(protocols);
    return t;
}

static bool is_supported(struct rpc *c, const Ps__Topic *t, const Ps__FieldMask *mask) {
    const struct {
        const char *field;
        bool is_set;
    } features[] = {
        {"kms_key_name", t->kms_key_name.len > 0},
        {"schema_settings", t->schema_settings != NULL},
        {"ingestion_data_source_settings", t->ingestion_data_source_settings != NULL},
        {"message_transforms", t->n_message_transforms > 0},
        {"tags", t->n_tags > 0},
    };
    for (size_t i = 0; i < sizeof features / sizeof *features; i++) {
        if (!pubsub_refuse_if(c, features[i].is_set && pubsub_mask_has(mask, features[i].field),
                              features[i].field))
            return false;
    }
    return mask != NULL || pubsub_refuse_unknown(c, &t->base);
}

static bool set_setting(struct rpc *c, struct buf *arguments, const char *name, struct span value) {
    struct buf settings = {.max = SIZE_MAX};
    struct json *protocols = topic_protocols_parse(buf_span(arguments));
    if (json_is(json_get(protocols, "pubsub"), JSON_OBJECT))
        json_dump(json_get(protocols, "pubsub"), &settings);
    json_set_member(&settings, name, value);
    topic_protocols_set(arguments, "pubsub", buf_span(&settings));
    json_free(protocols);
    buf_release(&settings);
    return arguments->n <= LIMIT_ARGUMENTS ||
           rpc_fail(
               c, GRPC_INVALID_ARGUMENT,
               "The topic's labels, storage regions and IAM policy must together be less than %d bytes as JSON.",
               LIMIT_ARGUMENTS);
}

/* Appends them as a JSON array, or nothing if there are none. */
static bool read_regions(struct rpc *c, const Ps__StoragePolicy *p, struct buf *out) {
    const size_t count = p != NULL ? p->n_allowed_persistence_regions : 0;
    if (count == 0)
        return true;
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '[');
    for (size_t i = 0; i < count; i++) {
        const struct span region = pb_span(p->allowed_persistence_regions[i]);
        if (count > PUBSUB_REGIONS_MAX || !pubsub_region_is_valid(region))
            return rpc_fail(
                c, GRPC_INVALID_ARGUMENT,
                "allowed_persistence_regions must have at most %d names of 1 to %d bytes.",
                PUBSUB_REGIONS_MAX, PUBSUB_REGION_BYTES_MAX);
        json_put_string(&w, region);
    }
    json_end(&w, ']');
    return true;
}

/* Stored only so that clients read back what they set. */
static bool set_storage(struct rpc *c, const Ps__StoragePolicy *p, struct buf *arguments) {
    struct buf regions = {.max = SIZE_MAX};
    const bool is_valid = read_regions(c, p, &regions) &&
                          set_setting(c, arguments, "storage_regions", buf_span(&regions)) &&
                          set_setting(c, arguments, "enforce_in_transit",
                                      span_str(p != NULL && p->enforce_in_transit ? "true" : ""));
    buf_release(&regions);
    return is_valid;
}

/* Applies the masked fields to the topic's arguments. */
static bool edit_arguments(struct rpc *c, const Ps__Topic *t, const Ps__FieldMask *mask,
                           struct buf *arguments) {
    struct buf labels = {.max = SIZE_MAX};
    bool is_valid = is_supported(c, t, mask) &&
                    (!pubsub_mask_has(mask, "labels") ||
                     (pubsub_labels_read(c, "labels", t->labels, t->n_labels, &labels) &&
                      set_setting(c, arguments, "labels", buf_span(&labels)))) &&
                    (!pubsub_mask_has(mask, "message_storage_policy") ||
                     set_storage(c, t->message_storage_policy, arguments));
    buf_release(&labels);
    return is_valid;
}

/* -- one topic ------------------------------------------------------------------------------- */

/* RabbitMQ's predeclared exchanges, which every vhost has. */
static bool is_reserved(struct span topic) {
    struct span id = resource_id(topic);
    return id.n >= 4 && memcmp(id.p, "amq.", 4) == 0;
}

static bool check_not_reserved(struct rpc *c, struct span topic) {
    return !is_reserved(topic) ||
           rpc_fail(c, GRPC_INVALID_ARGUMENT, "Topic ids that begin with amq. are reserved.");
}

static void reply_topic(struct rpc *c, struct span name) {
    struct exchange_view x;
    if (rpc_check(c, engine_exchange(c->service->engine, name, &x)))
        rpc_reply(c, describe(c, &x));
}

/* The retention is stored only in the topic's archive, which this creates, changes or deletes. */
static bool retain(struct rpc *c, struct span topic, int64_t seconds) {
    const struct act act = rpc_act(c);
    enum err e = engine_topic_retain(c->service->engine, c->now, topic, 1000 * seconds, &act);
    if (e == ERR_TOO_LARGE)
        return rpc_fail(c, GRPC_INVALID_ARGUMENT,
                        "The topic's name is too long for message_retention_duration.");
    return rpc_check(c, e);
}

static bool read_retention(struct rpc *c, const Ps__Topic *t, int64_t *ret_seconds) {
    *ret_seconds = 0;
    return t->message_retention_duration == NULL ||
           pubsub_retention_read(c, t->message_retention_duration, ret_seconds);
}

static void create(struct rpc *c, const struct exchange_new *x, int64_t retention_seconds) {
    struct engine *engine = c->service->engine;
    const struct act act = rpc_act(c);
    if (!rpc_check(c, engine_topic_create(engine, c->now, x, &act)))
        return;
    if (retain(c, x->name, retention_seconds))
        reply_topic(c, x->name);
    else
        (void)rpc_check(c, engine_topic_delete(engine, c->now, x->name, false, &act));
}

void pubsub_create_topic(struct rpc *c) {
    const Ps__Topic *t = c->request;
    struct scoped_name scoped;
    struct exchange_view existing;
    if (!pubsub_name_parse(c, t->name, RESOURCE_TOPIC, &scoped))
        return;
    struct exchange_new x = {
        .name = scoped_span(&scoped), .type = EXCHANGE_FANOUT, .durable = true};
    if (!rpc_authorize(c, ACTION_DECLARE, x.name) || !check_not_reserved(c, x.name))
        return;
    if (engine_exchange(c->service->engine, x.name, &existing) == OK) {
        (void)pubsub_fail_exists(c, x.name);
        return;
    }
    struct buf arguments;
    buf_init(&arguments, SIZE_MAX);
    int64_t seconds;
    if (edit_arguments(c, t, NULL, &arguments) && read_retention(c, t, &seconds) &&
        pubsub_project_ensure(c, x.name)) {
        x.arguments = buf_span(&arguments);
        create(c, &x, seconds);
    }
    buf_release(&arguments);
}

void pubsub_get_topic(struct rpc *c) {
    const Ps__NameRequest *request = c->request;
    struct exchange_view x;
    if (pubsub_topic_resolve(c, request->name, ACTION_INSPECT, &x))
        rpc_reply(c, describe(c, &x));
}

void pubsub_update_topic(struct rpc *c) {
    const Ps__UpdateTopicRequest *request = c->request;
    struct exchange_view x;
    if (request->topic == NULL) {
        (void)rpc_fail(c, GRPC_INVALID_ARGUMENT, "topic is required.");
        return;
    }
    if (!pubsub_topic_resolve(c, request->topic->name, ACTION_CONFIGURE, &x) ||
        !check_not_reserved(c, x.name) ||
        !pubsub_mask_check(c, request->update_mask, mutable_fields))
        return;
    const struct span name = pb_span(rpc_copy(c, x.name));
    const struct act act = rpc_act(c);
    struct buf arguments;
    buf_init(&arguments, SIZE_MAX);
    buf_add_span(&arguments, x.arguments);
    int64_t seconds;
    if (edit_arguments(c, request->topic, request->update_mask, &arguments) &&
        (!pubsub_mask_has(request->update_mask, "message_retention_duration") ||
         (read_retention(c, request->topic, &seconds) && retain(c, name, seconds))) &&
        rpc_check(c, engine_topic_configure(c->service->engine, c->now, name, buf_span(&arguments),
                                            &act)))
        reply_topic(c, name);
    buf_release(&arguments);
}

bool pubsub_topic_store(struct rpc *c, const struct exchange_view *x, const char *setting,
                        struct span value) {
    const struct act act = rpc_act(c);
    struct buf arguments = {.max = SIZE_MAX};
    buf_add_span(&arguments, x->arguments);
    bool is_stored = check_not_reserved(c, x->name) && set_setting(c, &arguments, setting, value) &&
                     rpc_check(c, engine_topic_configure(c->service->engine, c->now, x->name,
                                                         buf_span(&arguments), &act));
    buf_release(&arguments);
    return is_stored;
}

void pubsub_delete_topic(struct rpc *c) {
    const Ps__NameRequest *request = c->request;
    struct exchange_view x;
    if (!pubsub_topic_resolve(c, request->name, ACTION_CONFIGURE, &x) ||
        !check_not_reserved(c, x.name))
        return;
    const struct span name = pb_span(rpc_copy(c, x.name));
    const struct act act = rpc_act(c);
    if (!authorize_unsubscribing_all(c->service, &c->principal, name))
        (void)rpc_fail(c, GRPC_PERMISSION_DENIED, FOREIGN_SUBSCRIPTIONS);
    else if (rpc_check(c, engine_topic_delete(c->service->engine, c->now, name, false, &act)))
        rpc_reply(c, NULL);
}

/* -- lists ----------------------------------------------------------------------------------- */

struct topic_list {
    struct pubsub_page page;
    Ps__Topic *topics[PUBSUB_PAGE_MAX];
};

static bool list_topic(void *ctx, const struct exchange_view *x) {
    struct topic_list *list = ctx;
    struct pubsub_page *page = &list->page;
    struct span prefix = span_of(x->name.p, x->name.n - resource_id(x->name).n);
    if (x->number > page->after && span_equal(prefix, scoped_span(&page->prefix)) &&
        !is_reserved(x->name) && pubsub_page_shows(page, x->name) &&
        pubsub_page_add(page, x->number))
        list->topics[page->count - 1] = describe(page->call, x);
    return !page->has_more;
}

void pubsub_list_topics(struct rpc *c) {
    const Ps__ListRequest *request = c->request;
    struct topic_list list;
    if (!pubsub_page_begin_numbered(c, &list.page) ||
        !pubsub_project_parse(c, request->parent, &list.page.prefix))
        return;
    engine_exchanges(c->service->engine, list_topic, &list);
    Ps__ListTopicsResponse response = PS__LIST_TOPICS_RESPONSE__INIT;
    response.topics = list.topics;
    response.n_topics = list.page.count;
    response.next_page_token = pubsub_page_token(&list.page);
    rpc_reply(c, &response);
}

struct name_list {
    struct pubsub_page page;
    struct span queues[PUBSUB_PAGE_MAX];
};

/* A queue of another protocol can have several bindings from the topic. */
static bool is_listed(const struct name_list *list, struct span queue) {
    for (size_t i = 0; i < list->page.count; i++) {
        if (span_equal(list->queues[i], queue))
            return true;
    }
    return false;
}

static bool list_subscriber(void *ctx, uint64_t number, const struct binding_new *b) {
    struct name_list *list = ctx;
    struct pubsub_page *page = &list->page;
    struct pubsub_subscription s;
    if (!b->to_exchange && pubsub_page_shows(page, b->destination) &&
        pubsub_subscription_load(page->call->service, b->destination, &s) &&
        !is_listed(list, b->destination) && pubsub_page_add(page, number))
        list->queues[page->count - 1] = b->destination;
    return !page->has_more;
}

void pubsub_list_topic_subscriptions(struct rpc *c) {
    const Ps__ListRequest *request = c->request;
    struct exchange_view x;
    struct name_list list;
    if (!pubsub_topic_resolve(c, request->parent, ACTION_INSPECT, &x) ||
        !pubsub_page_begin_numbered(c, &list.page))
        return;
    engine_topic_bindings(c->service->engine, x.name, list.page.after, list_subscriber, &list);
    Ps__ListTopicSubscriptionsResponse response = PS__LIST_TOPIC_SUBSCRIPTIONS_RESPONSE__INIT;
    ProtobufCBinaryData names[PUBSUB_PAGE_MAX];
    for (size_t i = 0; i < list.page.count; i++)
        names[i] = pubsub_name_format(c, list.queues[i], RESOURCE_SUBSCRIPTION);
    response.subscriptions = names;
    response.n_subscriptions = list.page.count;
    response.next_page_token = pubsub_page_token(&list.page);
    rpc_reply(c, &response);
}
