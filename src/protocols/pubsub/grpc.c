/* The gRPC transport of calls. */
#include "protocols/pubsub/route.h"
#include "protocols/pubsub/transport.h"
#include "wire/pubsub/codec.h"

static bool write_response(struct rpc_call *c, const void *response) {
    uint8_t *bytes = grpc_stream_append(c->stream, protobuf_c_message_get_packed_size(response));
    if (bytes != NULL)
        protobuf_c_message_pack(response, bytes);
    return bytes != NULL;
}

static void encode_details(const struct rpc_call *c, struct buf *out) {
    Ps__ErrorDetail detail = PS__ERROR_DETAIL__INIT, *details = &detail;
    detail.type_url = pb_str(ERROR_INFO_TYPE);
    detail.value = pb_bytes(buf_span(&c->info));
    Ps__Status status = PS__STATUS__INIT;
    status.code = (int32_t)c->code;
    status.message = pb_bytes(buf_span(&c->text));
    status.n_details = 1;
    status.details = &details;
    pb_encode(&status, out);
}

static void finish(struct rpc_call *c) {
    struct buf details;
    buf_init(&details, SIZE_MAX);
    if (c->info.n > 0)
        encode_details(c, &details);
    grpc_stream_finish(c->stream, c->code, buf_span(&c->text), buf_span(&details));
    buf_release(&details);
}

static struct reply_account *delivery_account(struct rpc_call *c) {
    return grpc_stream_account(c->stream);
}

static const struct rpc_transport transport = {
    .write = write_response, .finish = finish, .delivery_account = delivery_account};

static bool is_ready(void *self) {
    struct rpc_server *s = self;
    if (!service_is_behind(s->service))
        return true;
    if (s->backlog.link == NULL)
        service_wait(s->service, &s->backlog);
    return false;
}

static void *on_opened(void *self, struct grpc_stream *stream, const struct request *head,
                       int64_t timeout_ms) {
    struct rpc_server *s = self;
    const struct rpc_method *method = route_grpc(head->path);
    struct rpc_call *c = rpc_call_new(s, &transport, stream, method, grpc_stream_peer(stream));
    c->stream = stream;
    if (timeout_ms != INT64_MAX)
        c->deadline = loop_now(s->service->loop) + timeout_ms;
    if (!rpc_call_admit(c, head))
        return c;
    const char *reason = method == NULL ? route_unimplemented(head->path) : NULL;
    if (reason != NULL)
        rpc_fail(&c->rpc, GRPC_UNIMPLEMENTED, "%s", reason);
    else if (method == NULL)
        rpc_fail(&c->rpc, GRPC_UNIMPLEMENTED, "unknown method %.*s", RPC_SPAN(head->path));
    else if (method->action == ACTION_CONSUME)
        grpc_stream_prioritize(stream);
    return c;
}

static void on_message(void *user, struct span bytes) {
    struct rpc_call *c = user;
    if (!c->rpc.method->is_streaming)
        grpc_stream_stop_reading(c->stream);
    struct pb_error error;
    const void *request = pb_decode(c->rpc.method->request, bytes, &c->arena, &error);
    if (request != NULL) {
        rpc_call_dispatch(c, request);
        return;
    }
    arena_release(&c->arena);
    rpc_call_cancel(c, GRPC_INVALID_ARGUMENT, error.text);
}

static void on_half_closed(void *user) {
    rpc_call_half_close(user);
}

static void on_writable(void *user) {
    rpc_call_wake_writer(user);
}

static void on_failed(void *user, enum grpc_code code, const char *text) {
    rpc_call_cancel(user, code, text);
}

static void on_closed(void *user) {
    rpc_call_abandon(user);
}

const struct grpc_handler pubsub_grpc_handler = {
    .is_ready = is_ready,
    .opened = on_opened,
    .message = on_message,
    .half_closed = on_half_closed,
    .writable = on_writable,
    .failed = on_failed,
    .closed = on_closed,
};
