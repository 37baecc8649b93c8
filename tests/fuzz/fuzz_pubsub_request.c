/* Pub/Sub requests as protobuf, as JSON and as a REST path. The first byte selects the message type. Whatever is read from JSON
 * must pass the protobuf decoder's checks, and must read back unchanged from its own JSON. */
#include "fuzz/checks.h"
#include "protocols/pubsub/route.h"
#include "wire/pubsub/json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const ProtobufCMessageDescriptor *const types[] = {
    &ps__publish_request__descriptor,        &ps__update_subscription_request__descriptor,
    &ps__update_topic_request__descriptor,   &ps__seek_request__descriptor,
    &ps__streaming_pull_request__descriptor, &ps__pull_response__descriptor,
    &ps__list_request__descriptor,           &ps__create_snapshot_request__descriptor,
};

static void check_message(const ProtobufCMessage *message, bool is_from_json, struct arena *arena) {
    struct buf json = {.max = SIZE_MAX}, again = {.max = SIZE_MAX}, binary = {.max = SIZE_MAX};
    struct pb_error error;
    pb_encode(message, &binary);
    assert(pb_decode(message->descriptor, buf_span(&binary), arena, &error) != NULL ||
           !is_from_json);
    pb_to_json(message, 0, &json);
    assert(span_is_utf8(buf_span(&json)));
    /* Protobuf can hold what JSON cannot, such as duplicate keys, and a field mask's spelling is normalized. */
    bool is_stable = is_from_json && memmem(json.p, json.n, "updateMask", 10) == NULL;
    const void *copy = pb_from_json(message->descriptor, buf_span(&json), 0, arena, &error);
    if (is_stable) {
        assert(copy != NULL);
        pb_to_json(copy, 0, &again);
        assert(span_equal(buf_span(&json), buf_span(&again)));
    }
    buf_release(&json);
    buf_release(&again);
    buf_release(&binary);
}

static void route(uint8_t choice, struct span path, struct arena *arena) {
    static const char *const verbs[] = {"GET", "POST", "PUT", "PATCH", "DELETE"};
    struct rest_route r;
    struct pb_error error;
    (void)route_grpc(path);
    (void)route_unimplemented(path);
    if (!route_rest(verbs[choice % 5], path, &r))
        return;
    touch(r.name);
    void *request = pb_from_json(r.method->request, span_of(NULL, 0), 0, arena, &error);
    assert(pb_set_field(request, r.field, r.name, arena, &error) == span_is_utf8(r.name));
}

static void set_parameter(const ProtobufCMessageDescriptor *type, struct span text,
                          struct arena *arena) {
    const uint8_t *equals = memchr(text.p, '=', text.n);
    if (equals == NULL)
        return;
    size_t n = (size_t)(equals - text.p);
    struct pb_error error;
    void *message = pb_from_json(type, span_of(NULL, 0), 0, arena, &error);
    if (pb_set_field(message, span_of(text.p, n), span_of(equals + 1, text.n - n - 1), arena,
                     &error))
        check_message(message, true, arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0)
        return 0;
    const ProtobufCMessageDescriptor *type = types[data[0] % (sizeof types / sizeof types[0])];
    const struct span input = span_of(data + 1, size - 1);
    struct arena arena = {0};
    struct pb_error error;
    const void *message = pb_decode(type, input, &arena, &error);
    if (message != NULL)
        check_message(message, false, &arena);
    message = pb_from_json(type, input, data[0] & 8 ? PB_JSON_IGNORE_UNKNOWN : 0, &arena, &error);
    if (message != NULL)
        check_message(message, true, &arena);
    route(data[0], input, &arena);
    set_parameter(type, input, &arena);
    arena_release(&arena);
    return 0;
}
