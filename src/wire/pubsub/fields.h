/* Access to a message's fields through their descriptors, for the files of this folder. */
#pragma once

#include "wire/pubsub/codec.h"

#define PB_TIMESTAMP_MIN INT64_C(-62135596800) /* the start of the year 1 */
#define PB_SECONDS_MAX INT64_C(253402300799)   /* the end of the year 9999 */

static inline bool field_is_repeated(const ProtobufCFieldDescriptor *f) {
    return f->label == PROTOBUF_C_LABEL_REPEATED;
}

static inline bool field_is_binary(const ProtobufCFieldDescriptor *f) {
    return f->name[0] == 'd' && strcmp(f->name, "data") == 0;
}

static inline bool field_is_map(const ProtobufCFieldDescriptor *f) {
    return f->descriptor == &ps__entry__descriptor;
}

static inline size_t field_value_bytes(const ProtobufCFieldDescriptor *f) {
    if (f->type == PROTOBUF_C_TYPE_BYTES)
        return sizeof(ProtobufCBinaryData);
    if (f->type == PROTOBUF_C_TYPE_MESSAGE)
        return sizeof(void *);
    return f->type == PROTOBUF_C_TYPE_INT64 ? sizeof(int64_t) : sizeof(int32_t);
}

/* The values of a field as an array. A singular field has one, which may be its default. */
static inline const uint8_t *field_values(const ProtobufCMessage *m,
                                          const ProtobufCFieldDescriptor *f, size_t *ret_count) {
    const void *values = (const uint8_t *)m + f->offset;
    *ret_count = 1;
    if (!field_is_repeated(f))
        return values;
    memcpy(ret_count, (const uint8_t *)m + f->quantifier_offset, sizeof *ret_count);
    return *(const void *const *)values;
}

/* Sets the error's text, and returns false. */
bool pb_fail(struct pb_error *e, const char *format, ...) __attribute__((format(printf, 2, 3)));
