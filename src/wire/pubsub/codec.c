#include "wire/pubsub/codec.h"

#include "wire/pubsub/fields.h"

#include <stdarg.h>
#include <stdio.h>

enum { NANOS_MAX = 999999999 };

bool pb_fail(struct pb_error *e, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(e->text, sizeof e->text, format, arguments);
    va_end(arguments);
    return false;
}

static bool time_is_valid(int64_t seconds, int32_t nanos) {
    return seconds >= -PB_SECONDS_MAX && seconds <= PB_SECONDS_MAX && nanos >= -NANOS_MAX &&
           nanos <= NANOS_MAX;
}

static bool check_message(const void *message, struct pb_error *e);

static bool check_submessage(const ProtobufCFieldDescriptor *f, const void *message,
                             struct pb_error *e) {
    const Ps__Duration *d = message;
    const Ps__Timestamp *t = message;
    if (f->descriptor == &ps__duration__descriptor)
        return time_is_valid(d->seconds, d->nanos) || pb_fail(e, "%s is out of range", f->name);
    if (f->descriptor == &ps__timestamp__descriptor)
        return (time_is_valid(t->seconds, t->nanos) && t->nanos >= 0 &&
                t->seconds >= PB_TIMESTAMP_MIN) ||
               pb_fail(e, "%s is out of range", f->name);
    return check_message(message, e);
}

static bool check_message(const void *message, struct pb_error *e) {
    const ProtobufCMessageDescriptor *type = ((const ProtobufCMessage *)message)->descriptor;
    for (unsigned k = 0; k < type->n_fields; k++) {
        const ProtobufCFieldDescriptor *f = &type->fields[k];
        size_t count;
        const void *values = field_values(message, f, &count);
        if (f->type == PROTOBUF_C_TYPE_BYTES && !field_is_binary(f)) {
            const ProtobufCBinaryData *texts = values;
            for (size_t i = 0; i < count; i++) {
                if (texts[i].len > 0 && !span_is_utf8(pb_span(texts[i])))
                    return pb_fail(e, "%s.%s is not valid UTF-8", type->short_name, f->name);
            }
        } else if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
            const void *const *children = values;
            for (size_t i = 0; i < count; i++) {
                if (children[i] != NULL && !check_submessage(f, children[i], e))
                    return false;
            }
        }
    }
    return true;
}

struct decoder {
    struct arena *arena;
    size_t bytes_max;
    bool is_exhausted;
};

static void *allocate(void *ctx, size_t bytes) {
    struct decoder *d = ctx;
    d->is_exhausted |= d->arena->bytes + bytes > d->bytes_max;
    return d->is_exhausted ? NULL : arena_alloc(d->arena, bytes);
}

static void keep(void *ctx, void *p) {
    (void)ctx;
    (void)p;
}

void *pb_decode(const ProtobufCMessageDescriptor *type, struct span bytes, struct arena *arena,
                struct pb_error *ret_error) {
    struct decoder d = {.arena = arena, .bytes_max = arena->bytes + PB_MEMORY_MAX};
    ProtobufCAllocator allocator = {.alloc = allocate, .free = keep, .allocator_data = &d};
    void *message = protobuf_c_message_unpack(type, &allocator, bytes.n, bytes.p);
    if (message != NULL)
        return check_message(message, ret_error) ? message : NULL;
    if (d.is_exhausted)
        pb_fail(ret_error, "the %s has too many fields: decoding it takes more than %d MiB",
                type->short_name, PB_MEMORY_MAX >> 20);
    else
        pb_fail(ret_error, "the %s is not a valid protobuf message", type->short_name);
    return NULL;
}

void pb_encode(const void *message, struct buf *out) {
    uint8_t *at = buf_reserve(out, protobuf_c_message_get_packed_size(message));
    out->n += protobuf_c_message_pack(message, at);
}
