/* Reads the fields of a Protobuf message without its schema. Any thread. */
#pragma once

#include "base/varint.h"

enum wire_type { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_BYTES = 2, WIRE_FIXED32 = 5 };

struct wire_field {
    uint32_t number;
    enum wire_type type;
    uint64_t varint;
    struct span bytes; /* empty for a varint, but p is always the field's position */
};

/* Consumes one field. False if it is truncated or malformed, or a group. */
static inline bool take_wire_field(struct span *in, struct wire_field *f) {
    uint64_t tag;
    if (!take_varint(in, &tag) || tag >> 3 == 0 || tag > UINT32_MAX)
        return false;
    *f = (struct wire_field){.number = (uint32_t)(tag >> 3), .type = tag & 7, .bytes.p = in->p};
    switch (f->type) {
    case WIRE_VARINT:
        return take_varint(in, &f->varint);
    case WIRE_FIXED64:
        return take_bytes(in, 8, &f->bytes);
    case WIRE_BYTES:
        return take_varint(in, &f->varint) && take_bytes(in, f->varint, &f->bytes);
    case WIRE_FIXED32:
        return take_bytes(in, 4, &f->bytes);
    }
    return false;
}
