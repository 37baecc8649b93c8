/* RabbitMQ's node /management. Its Java and Go clients attach to it on every connection, so the links are accepted. Every
 * request is refused (src/protocols/README.md#rabbitmq-clients). */
#include "protocols/servicebus/node.h"

static bool handle(const struct sb_request *r, struct sb_reply *reply) {
    (void)r;
    return sb_fail(
        &reply->error, SB_NOT_IMPLEMENTED,
        "Management over AMQP 1.0 is not supported. Use AMQP 0-9-1 or the management HTTP API.");
}

static bool on_request(struct sb_link *l, const struct amqp1_delivery *d, struct amqp1_state *state,
                       struct sb_error *error) {
    (void)state;
    static const struct sb_node node = {.handle = handle};
    return sb_node_request(&node, l, d, error);
}

const struct sb_link_type sb_rabbitmq_requests = {
    .attach = sb_node_attach, .message = on_request, .release = sb_node_release};
const struct sb_link_type sb_rabbitmq_replies = {
    .attach = sb_node_attach, .flow = sb_node_flow, .release = sb_node_release};
