/* Pulsar's frames: a size, a command, and for messages an entry (entry.h). Pure functions. */
#pragma once

#include "base/bytes.h"

#include "sources/pulsar/wire.pb-c.h"

/* Of a frame, and of a payload after joining its chunks or decompressing it. */
#define PULSAR_BYTES_MAX (17 * 1024 * 1024)
#define PULSAR_CHECKSUM_MAGIC 0x0e01

enum pulsar_error {
    PULSAR_NOT_AUTHENTICATED = 3,
    PULSAR_NOT_AUTHORIZED = 4,
    PULSAR_CONSUMER_BUSY = 5,
    PULSAR_QUOTA_HOLDS_PRODUCER = 7,
    PULSAR_QUOTA_EXCEEDED = 8,
    PULSAR_BAD_CHECKSUM = 9,
    PULSAR_TOPIC_NOT_FOUND = 11,
    PULSAR_TOO_MANY_REQUESTS = 14,
    PULSAR_TOPIC_TERMINATED = 15,
    PULSAR_INVALID_TOPIC = 17,
    PULSAR_INCOMPATIBLE_SCHEMA = 18,
    PULSAR_NOT_ALLOWED = 22,
};

enum pulsar_mode { PULSAR_EXCLUSIVE, PULSAR_SHARED };

/* Initializes a generated struct: Pw__Flow flow = PW(flow, .permits = 1). */
#define PW(type, ...)                                                                              \
    { .base = PROTOBUF_C_MESSAGE_INIT(&pw__##type##__descriptor), __VA_ARGS__ }
#define PW_COMMAND(...) (&(Pw__Command)PW(command, __VA_ARGS__))

/* The generated structs have no const members, but packing only reads them. */
static inline char *pw_text(const void *text) {
    return (char *)(uintptr_t)text;
}

static inline ProtobufCBinaryData pw_bytes(struct span s) {
    return (ProtobufCBinaryData){.data = (uint8_t *)pw_text(s.n > 0 ? s.p : (const void *)""),
                                 .len = s.n};
}

/* The result's p is never NULL. */
static inline struct span pw_span(ProtobufCBinaryData bytes) {
    return bytes.len > 0 ? span_of(bytes.data, bytes.len) : span_str("");
}

void pw_pack(const ProtobufCMessage *message, struct buf *out);
/* NULL if the message is malformed or would take too much memory. */
void *pw_unpack(const ProtobufCMessageDescriptor *type, struct span bytes);
/* The same for a message that follows its 32-bit size; consumes both. */
void *pw_take(const ProtobufCMessageDescriptor *type, struct span *in);
void pw_free(void *message); /* accepts NULL */

uint32_t pulsar_checksum(struct span bytes); /* CRC-32C */

/* Appends a frame, and sets the command's type. Without `metadata` it has no entry. */
void pulsar_frame_write(Pw__Command *command, const Pw__Metadata *metadata, struct span payload,
                        struct buf *out);
