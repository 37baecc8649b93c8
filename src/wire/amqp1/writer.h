/* Appends AMQP 1.0 values to a buffer. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"
#include "wire/amqp1/types.h"

void amqp1_put_null(struct buf *out);
void amqp1_put_bool(struct buf *out, bool v);
void amqp1_put_ubyte(struct buf *out, uint8_t v);
void amqp1_put_ushort(struct buf *out, uint16_t v);
void amqp1_put_uint(struct buf *out, uint32_t v);
void amqp1_put_ulong(struct buf *out, uint64_t v);
void amqp1_put_int(struct buf *out, int32_t v);
void amqp1_put_long(struct buf *out, int64_t v);
void amqp1_put_float(struct buf *out, float v);
void amqp1_put_double(struct buf *out, double v);
void amqp1_put_timestamp(struct buf *out, int64_t ms);
void amqp1_put_uuid(struct buf *out, const uint8_t uuid[static AMQP1_UUID_BYTES]);
void amqp1_put_binary(struct buf *out, struct span v);
void amqp1_put_string(struct buf *out, struct span v);
void amqp1_put_symbol(struct buf *out, struct span v);
/* A value that is already encoded; null if the span is empty. */
void amqp1_put_encoded(struct buf *out, struct span encoded);
/* Describes the value that is appended next. */
void amqp1_put_descriptor(struct buf *out, uint64_t descriptor);

/* A container is begun, filled and ended. The begin functions return a mark for the end functions. */
size_t amqp1_begin_list(struct buf *out);
size_t amqp1_begin_map(struct buf *out);
/* Ends a list or map, counting its items. */
void amqp1_end(struct buf *out, size_t mark);
/* The elements of an array are appended without a format code, for example with be_add64. */
size_t amqp1_begin_array(struct buf *out, enum amqp1_code element);
/* Ends any container whose number of items is known. In a map, keys and values both count. */
void amqp1_end_counted(struct buf *out, size_t mark, uint32_t count);
