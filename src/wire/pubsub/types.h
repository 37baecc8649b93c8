/* The generated Pub/Sub messages, and conversions of their field types. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"
#include "wire/pubsub/pubsub.pb-c.h"

static inline struct span pb_span(ProtobufCBinaryData field) {
    return span_of(field.data, field.len);
}

/* Borrows the bytes. protobuf-c's type lacks const, but encoding does not write to them. */
static inline ProtobufCBinaryData pb_bytes(struct span s) {
    union {
        const uint8_t *in;
        uint8_t *out;
    } data = {.in = s.p};
    return (ProtobufCBinaryData){.len = s.n, .data = data.out};
}

static inline ProtobufCBinaryData pb_str(const char *s) {
    return pb_bytes(span_str(s));
}

/* A decoded duration or timestamp is within 10,000 years of zero, so these cannot overflow. */
static inline int64_t pb_duration_ms(const Ps__Duration *d) {
    return d->seconds * 1000 + d->nanos / 1000000;
}

static inline int64_t pb_timestamp_ms(const Ps__Timestamp *t) {
    return t->seconds * 1000 + t->nanos / 1000000;
}

/* `ms` is not negative. */
static inline Ps__Duration pb_duration(int64_t ms) {
    Ps__Duration d = PS__DURATION__INIT;
    d.seconds = ms / 1000;
    d.nanos = (int32_t)(ms % 1000) * 1000000;
    return d;
}

static inline Ps__Timestamp pb_timestamp(int64_t ms) {
    Ps__Timestamp t = PS__TIMESTAMP__INIT;
    t.seconds = ms / 1000;
    t.nanos = (int32_t)(ms % 1000) * 1000000;
    return t;
}
