/* The calls that manage snapshots. */
#include "protocols/pubsub/seek.h"

#include "base/json_member.h"
#include "engine/topics.h"
#include "protocols/pubsub/admin.h"
#include "protocols/pubsub/subscription.h"

#define QUEUE_PREFIX "snapshot:"
enum { QUEUE_PREFIX_BYTES = sizeof QUEUE_PREFIX - 1 };
#define LIFETIME_MS (INT64_C(7) * 24 * 3600 * 1000)

/* -- names ------------------------------------------------------------------------------------- */

static bool name_append(struct scoped_name *name, struct span text) {
    if (text.n > sizeof name->bytes - name->n)
        return false;
    if (text.n > 0)
        memcpy(name->bytes + name->n, text.p, text.n);
    name->n += text.n;
    return true;
}

static struct span project_prefix(struct span scoped) {
    return span_of(scoped.p, scoped.n - resource_id(scoped).n);
}

/* False if the name is too long. */
static bool queue_name(struct span prefix, struct span id, struct scoped_name *ret) {
    ret->n = 0;
    return name_append(ret, prefix) && name_append(ret, span_str(QUEUE_PREFIX)) &&
           name_append(ret, id);
}

static bool parse(struct rpc *c, ProtobufCBinaryData text, enum action action,
                  struct pubsub_snapshot *ret) {
    if (!pubsub_name_parse(c, text, RESOURCE_SNAPSHOT, &ret->name))
        return false;
    struct span name = scoped_span(&ret->name);
    if (!queue_name(project_prefix(name), resource_id(name), &ret->queue))
        return rpc_fail(c, GRPC_INVALID_ARGUMENT, "The snapshot's id must be at most %zu bytes.",
                        LIMIT_QUEUE_NAME - QUEUE_PREFIX_BYTES - project_prefix(name).n);
    return rpc_authorize(c, action, scoped_span(&ret->queue));
}

static bool find(struct rpc *c, struct pubsub_snapshot *s) {
    return engine_snapshot(c->service->engine, c->now, scoped_span(&s->queue), &s->view) ||
           pubsub_fail_not_found(c, scoped_span(&s->name));
}

bool pubsub_snapshot_resolve(struct rpc *c, ProtobufCBinaryData text, enum action action,
                             struct pubsub_snapshot *ret) {
    return parse(c, text, action, ret) && find(c, ret);
}

/* -- one snapshot ------------------------------------------------------------------------------ */

static Ps__Snapshot *describe(struct rpc *c, const struct pubsub_snapshot *s) {
    Ps__Snapshot *out = rpc_alloc(c, sizeof *out);
    ps__snapshot__init(out);
    out->name = pubsub_name_format(c, scoped_span(&s->name), RESOURCE_SNAPSHOT);
    out->topic = s->view.topic.n > 0 ? pubsub_name_format(c, s->view.topic, RESOURCE_TOPIC)
                                     : pb_str(RESOURCE_DELETED_TOPIC);
    out->expire_time = rpc_alloc(c, sizeof *out->expire_time);
    *out->expire_time = pb_timestamp(s->view.expires_at);
    struct json *protocols = json_parse_stored(s->view.protocols);
    out->labels =
        pubsub_labels_of(c, json_get(json_get(protocols, "pubsub"), "labels"), &out->n_labels);
    json_free(protocols);
    return out;
}

static void reply_snapshot(struct rpc *c, struct pubsub_snapshot *s) {
    if (find(c, s))
        rpc_reply(c, describe(c, s));
}

/* Converts labels to protocol settings, in the call's memory. */
static bool read_labels(struct rpc *c, Ps__Entry *const *labels, size_t count, struct span *ret) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_add_str(&text, "{\"pubsub\":{\"labels\":");
    bool is_valid = pubsub_labels_read(c, "labels", labels, count, &text);
    buf_add_str(&text, "}}");
    if (is_valid && text.n > LIMIT_EXTRAS)
        is_valid =
            rpc_fail(c, GRPC_INVALID_ARGUMENT,
                     "The labels must together be less than %d bytes as JSON.", LIMIT_EXTRAS);
    if (is_valid)
        *ret = count > 0 ? pb_span(rpc_copy(c, buf_span(&text))) : span_str("");
    buf_release(&text);
    return is_valid;
}

struct creation {
    struct pubsub_snapshot snapshot;
    struct snapshot_build *build;
};

static void creation_cancelled(struct rpc *c) {
    engine_snapshot_free(((struct creation *)c->user)->build);
}

static void creation_step(struct rpc *c) {
    struct creation *creation = c->user;
    bool is_done = false;
    enum err e = engine_snapshot_step(creation->build, c->now, &is_done);
    if (e == OK && !is_done) {
        rpc_continue(c);
        return;
    }
    engine_snapshot_free(creation->build);
    if (rpc_check(c, e))
        reply_snapshot(c, &creation->snapshot);
}

void pubsub_create_snapshot(struct rpc *c) {
    static const struct rpc_hooks hooks = {.cancelled = creation_cancelled, .step = creation_step};
    const Ps__CreateSnapshotRequest *request = c->request;
    struct creation *creation = rpc_alloc(c, sizeof *creation);
    struct pubsub_subscription s;
    struct snapshot_new wanted = {.lifetime_ms = LIFETIME_MS, .act = rpc_act(c)};
    /* A snapshot receives all messages of the topic, as a new subscription would. */
    if (!parse(c, request->name, ACTION_DECLARE, &creation->snapshot) ||
        !pubsub_subscription_resolve(c, request->subscription, ACTION_CONSUME, &s) ||
        !pubsub_refuse_if(c, request->n_tags > 0, "tags") ||
        !read_labels(c, request->labels, request->n_labels, &wanted.protocols))
        return;
    wanted.name = scoped_span(&creation->snapshot.queue);
    wanted.queue = scoped_span(&s.name);
    struct binding_new b;
    if ((engine_oldest_binding(c->service->engine, wanted.queue, &b) &&
         !rpc_authorize(c, ACTION_CONSUME, b.source)) ||
        !pubsub_project_ensure(c, wanted.name))
        return;
    enum err e = engine_snapshot_begin(c->service->engine, c->now, &wanted, &creation->build);
    if (e == ERR_NOT_EMPTY) {
        (void)pubsub_fail_exists(c, scoped_span(&creation->snapshot.name));
    } else if (e == ERR_NO_EXCHANGE || e == ERR_REFUSED) {
        rpc_fail(c, GRPC_FAILED_PRECONDITION,
                 "The subscription has no topic that a snapshot could follow.");
    } else if (pubsub_seek_check(c, e)) {
        rpc_defer(c, &hooks, creation);
        creation_step(c);
    }
}

void pubsub_get_snapshot(struct rpc *c) {
    const Ps__NameRequest *request = c->request;
    struct pubsub_snapshot s;
    if (parse(c, request->name, ACTION_INSPECT, &s))
        reply_snapshot(c, &s);
}

static bool read_expiry(struct rpc *c, const Ps__Timestamp *time, int64_t *ret) {
    int64_t at = time != NULL ? pb_timestamp_ms(time) : 0;
    if (at <= c->now || at > c->now + LIFETIME_MS)
        return rpc_fail(c, GRPC_INVALID_ARGUMENT, "expire_time must be within the next 7 days.");
    *ret = at;
    return true;
}

void pubsub_update_snapshot(struct rpc *c) {
    static const char *const mutable_fields[] = {"labels", "expire_time", NULL};
    const Ps__UpdateSnapshotRequest *request = c->request;
    const Ps__Snapshot *given = request->snapshot;
    const Ps__FieldMask *mask = request->update_mask;
    struct pubsub_snapshot s;
    if (given == NULL) {
        rpc_fail(c, GRPC_INVALID_ARGUMENT, "snapshot must be set.");
        return;
    }
    if (!pubsub_snapshot_resolve(c, given->name, ACTION_CONFIGURE, &s) ||
        !pubsub_mask_check(c, mask, mutable_fields))
        return;
    if (pubsub_mask_has(mask, "labels") &&
        !read_labels(c, given->labels, given->n_labels, &s.view.protocols))
        return;
    if (pubsub_mask_has(mask, "expire_time") &&
        !read_expiry(c, given->expire_time, &s.view.expires_at))
        return;
    const struct act act = rpc_act(c);
    if (rpc_check(c, engine_snapshot_update(c->service->engine, c->now, scoped_span(&s.queue),
                                            s.view.expires_at, s.view.protocols, &act)))
        reply_snapshot(c, &s);
}

void pubsub_delete_snapshot(struct rpc *c) {
    const Ps__NameRequest *request = c->request;
    const struct act act = rpc_act(c);
    struct pubsub_snapshot s;
    if (pubsub_snapshot_resolve(c, request->name, ACTION_CONFIGURE, &s) &&
        rpc_check(c, engine_queue_vacate(c->service->engine, c->now, scoped_span(&s.queue), &act)))
        rpc_reply(c, NULL);
}

/* -- lists ------------------------------------------------------------------------------------- */

struct snapshot_list {
    struct pubsub_page page;
    Ps__Snapshot *snapshots[PUBSUB_PAGE_MAX];
    struct scoped_name last;
};

/* Adds the queue if it is a snapshot that the caller may see. False if the page is full. */
static bool list_add(struct snapshot_list *list, struct span queue, uint64_t number) {
    struct rpc *c = list->page.call;
    struct span id = resource_id(queue);
    struct pubsub_snapshot s = {0};
    if (id.n <= QUEUE_PREFIX_BYTES || memcmp(id.p, QUEUE_PREFIX, QUEUE_PREFIX_BYTES) != 0 ||
        !engine_snapshot(c->service->engine, c->now, queue, &s.view) ||
        !authorize(c->service, &c->principal, ACTION_INSPECT, queue))
        return true;
    (void)name_append(&s.name, project_prefix(queue));
    (void)name_append(&s.name, span_of(id.p + QUEUE_PREFIX_BYTES, id.n - QUEUE_PREFIX_BYTES));
    if (span_equal(scoped_span(&s.name), scoped_span(&list->last))) /* another binding of it */
        return true;
    if (!pubsub_page_add(&list->page, number))
        return false;
    list->snapshots[list->page.count - 1] = describe(c, &s);
    list->last = s.name;
    return true;
}

static bool list_queue(void *ctx, const struct queue_view *q) {
    return list_add(ctx, q->name, 0);
}

void pubsub_list_snapshots(struct rpc *c) {
    const Ps__ListRequest *request = c->request;
    struct snapshot_list list = {0};
    struct scoped_name prefix, after;
    if (!pubsub_page_begin(c, &list.page) ||
        !pubsub_project_parse(c, request->parent, &list.page.prefix))
        return;
    struct span project = scoped_span(&list.page.prefix);
    if (queue_name(project, span_str(""), &prefix) &&
        queue_name(project, pb_span(request->page_token), &after)) {
        const struct queue_range range = {.prefix = scoped_span(&prefix),
                                          .after = scoped_span(&after)};
        engine_queues_in(c->service->engine, &range, list_queue, &list);
    }
    Ps__ListSnapshotsResponse response = PS__LIST_SNAPSHOTS_RESPONSE__INIT;
    response.snapshots = list.snapshots;
    response.n_snapshots = list.page.count;
    if (list.page.has_more)
        response.next_page_token = pb_bytes(resource_id(scoped_span(&list.last)));
    rpc_reply(c, &response);
}

static bool list_binding(void *ctx, uint64_t number, const struct binding_new *b) {
    return b->to_exchange || list_add(ctx, b->destination, number);
}

void pubsub_list_topic_snapshots(struct rpc *c) {
    const Ps__ListRequest *request = c->request;
    struct exchange_view x;
    struct snapshot_list list = {0};
    if (!pubsub_topic_resolve(c, request->parent, ACTION_INSPECT, &x) ||
        !pubsub_page_begin_numbered(c, &list.page))
        return;
    engine_topic_bindings(c->service->engine, x.name, list.page.after, list_binding, &list);
    ProtobufCBinaryData names[PUBSUB_PAGE_MAX];
    for (size_t i = 0; i < list.page.count; i++)
        names[i] = list.snapshots[i]->name;
    Ps__ListTopicSnapshotsResponse response = PS__LIST_TOPIC_SNAPSHOTS_RESPONSE__INIT;
    response.snapshots = names;
    response.n_snapshots = list.page.count;
    response.next_page_token = pubsub_page_token(&list.page);
    rpc_reply(c, &response);
}
