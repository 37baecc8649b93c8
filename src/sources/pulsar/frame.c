#include "sources/pulsar/frame.h"

#include "base/be.h"

#include <pthread.h>
#include <stdlib.h>

/* Two input bytes can unpack to a hundred, so the input's size is no useful bound. */
enum { UNPACKED_BYTES_MAX = 16 * 1024 * 1024 };

static void *allocate(void *ctx, size_t n) {
    size_t *total = ctx;
    *total += n;
    return *total <= UNPACKED_BYTES_MAX ? malloc(n) : NULL;
}

static void deallocate(void *ctx, void *p) {
    (void)ctx;
    free(p);
}

void pw_pack(const ProtobufCMessage *message, struct buf *out) {
    uint8_t *end = buf_reserve(out, protobuf_c_message_get_packed_size(message));
    out->n += protobuf_c_message_pack(message, end);
}

void *pw_unpack(const ProtobufCMessageDescriptor *type, struct span bytes) {
    size_t total = 0;
    ProtobufCAllocator allocator = {allocate, deallocate, &total};
    return protobuf_c_message_unpack(type, &allocator, bytes.n, bytes.p);
}

void *pw_take(const ProtobufCMessageDescriptor *type, struct span *in) {
    if (in->n < 4 || be_get32(in->p) > in->n - 4)
        return NULL;
    struct span bytes = span_of(in->p + 4, be_get32(in->p));
    *in = span_of(bytes.p + bytes.n, in->n - 4 - bytes.n);
    return pw_unpack(type, bytes);
}

void pw_free(void *message) {
    protobuf_c_message_free_unpacked(message, NULL);
}

static uint32_t crc_table[256];

static void fill_crc_table(void) {
    for (uint32_t i = 0; i < 256; i++) {
        uint32_t crc = i;
        for (int bit = 0; bit < 8; bit++)
            crc = crc >> 1 ^ (crc & 1 ? 0x82f63b78 : 0);
        crc_table[i] = crc;
    }
}

uint32_t pulsar_checksum(struct span bytes) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, fill_crc_table);
    uint32_t crc = UINT32_MAX;
    for (size_t i = 0; i < bytes.n; i++)
        crc = crc >> 8 ^ crc_table[(crc ^ bytes.p[i]) & 0xff];
    return ~crc;
}

static void set_type(Pw__Command *command) {
    for (unsigned i = 1; i < pw__command__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &pw__command__descriptor.fields[i];
        const void *body;
        memcpy(&body, (const char *)command + field->offset, sizeof body);
        if (body != NULL)
            command->type = field->id;
    }
}

static void add_sized(const ProtobufCMessage *message, struct buf *out) {
    be_add32(out, (uint32_t)protobuf_c_message_get_packed_size(message));
    pw_pack(message, out);
}

void pulsar_frame_write(Pw__Command *command, const Pw__Metadata *metadata, struct span payload,
                        struct buf *out) {
    be_add32(out, 0);
    size_t start = out->n;
    set_type(command);
    add_sized(&command->base, out);
    if (metadata != NULL) {
        be_add16(out, PULSAR_CHECKSUM_MAGIC);
        be_add32(out, 0);
        size_t checked = out->n;
        add_sized(&metadata->base, out);
        buf_add_span(out, payload);
        be_put32(out->p + checked - 4,
                 pulsar_checksum(span_of(out->p + checked, out->n - checked)));
    }
    be_put32(out->p + start - 4, (uint32_t)(out->n - start));
}
