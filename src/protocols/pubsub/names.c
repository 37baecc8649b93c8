#include "protocols/pubsub/names.h"

#include "model/scope.h"

static bool check_name(struct rpc *c, ProtobufCBinaryData text, const char *error) {
    struct span shown = span_cut_utf8(pb_span(text), 2 * LIMIT_QUEUE_NAME);
    return error == NULL ||
           rpc_fail(c, GRPC_INVALID_ARGUMENT, "Invalid resource name given (name=%.*s): %s.",
                    (int)shown.n, shown.n > 0 ? (const char *)shown.p : "", error);
}

bool pubsub_name_parse(struct rpc *c, ProtobufCBinaryData text, enum resource_kind kind,
                       struct scoped_name *ret) {
    return check_name(c, text,
                      resource_parse(pb_span(text), kind, c->service->pubsub_project, ret));
}

bool pubsub_project_parse(struct rpc *c, ProtobufCBinaryData text, struct scoped_name *ret_prefix) {
    return check_name(
        c, text, resource_parse_project(pb_span(text), c->service->pubsub_project, ret_prefix));
}

ProtobufCBinaryData pubsub_name_format(struct rpc *c, struct span scoped, enum resource_kind kind) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    resource_format(scoped, kind, c->service->pubsub_project, &text);
    ProtobufCBinaryData name = rpc_copy(c, buf_span(&text));
    buf_release(&text);
    return name;
}

bool pubsub_fail_not_found(struct rpc *c, struct span scoped) {
    struct span id = resource_id(scoped);
    return rpc_fail(c, GRPC_NOT_FOUND, "Resource not found (resource=%.*s).", RPC_SPAN(id));
}

bool pubsub_fail_exists(struct rpc *c, struct span scoped) {
    struct span id = resource_id(scoped);
    return rpc_fail(c, GRPC_ALREADY_EXISTS,
                    "Resource already exists in the project (resource=%.*s).", RPC_SPAN(id));
}

bool pubsub_project_ensure(struct rpc *c, struct span scoped) {
    struct engine *e = c->service->engine;
    struct span vhost, id;
    scope_split(scoped, &vhost, &id);
    const struct act act = rpc_act(c);
    return engine_vhost_is_there(e, vhost) ||
           rpc_check(c, engine_vhost_put(e, c->now, vhost, &(struct vhost_settings){0}, &act));
}

bool pubsub_topic_resolve(struct rpc *c, ProtobufCBinaryData text, enum action action,
                          struct exchange_view *ret) {
    struct scoped_name name;
    if (!pubsub_name_parse(c, text, RESOURCE_TOPIC, &name) ||
        !rpc_authorize(c, action, scoped_span(&name)))
        return false;
    return engine_exchange(c->service->engine, scoped_span(&name), ret) == OK ||
           pubsub_fail_not_found(c, scoped_span(&name));
}
