/* The node $cbs, where a client puts its tokens (claims-based security). */
#include "protocols/servicebus/node.h"

/* The token's text decides its kind: the SDKs disagree on the property `type`. */
static bool put_token(const struct sb_request *request, struct sb_reply *reply) {
    struct sb_connection *c = request->link->connection;
    const struct amqp1_message *m = request->message;
    const struct amqp1_value name = amqp1_map_get(&m->application_properties, "name");
    if (!span_equal_str(request->operation, "put-token"))
        return sb_fail(&reply->error, SB_NOT_IMPLEMENTED, "$cbs supports only put-token.");
    if (!amqp1_is_text(&name) || !(amqp1_is_text(&m->body) || m->body.type == AMQP1_BINARY))
        return sb_fail(&reply->error, SB_ARGUMENT_ERROR,
                       "put-token needs a name, and a token as its body.");
    struct span path = sb_address_path(name.bytes);
    if (!sb_access_add_token(c->sb, &c->access, m->body.bytes, path, &reply->error))
        return false;
    sb_connection_reauthorize(c);
    reply->status = 202;
    struct sb_entity entity;
    return path.n == 0 ||
           (sb_entity_resolve(c->sb->service->engine, name.bytes, &entity, &reply->error) &&
            sb_access_require(c->sb, &c->access, ACTION_INSPECT, &entity, &reply->error));
}

static bool on_request(struct sb_link *l, const struct amqp1_delivery *d, struct amqp1_state *state,
                       struct sb_error *error) {
    (void)state;
    static const struct sb_node node = {"status-code", "status-description", "error-condition",
                                        put_token};
    return sb_node_request(&node, l, d, error);
}

const struct sb_link_type sb_cbs_requests = {
    .attach = sb_node_attach, .message = on_request, .release = sb_node_release};
const struct sb_link_type sb_cbs_replies = {
    .attach = sb_node_attach, .flow = sb_node_flow, .release = sb_node_release};
