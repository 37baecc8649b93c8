#include "sources/pulsar/entry.h"

#include "base/be.h"
#include "base/mem.h"

#include <assert.h>
#include <lz4.h>
#include <snappy-c.h>
#include <stdlib.h>
#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>

enum { COMPRESSION_NONE, COMPRESSION_LZ4, COMPRESSION_ZLIB, COMPRESSION_ZSTD, COMPRESSION_SNAPPY };
enum { EXCERPT_BYTES = 4096 };

struct pulsar_entry *pulsar_entry_new(struct pulsar_id id, struct span bytes, bool is_truncated) {
    struct pulsar_entry *e = mem_alloc(sizeof *e);
    buf_init(&e->ids, SIZE_MAX);
    buf_init(&e->raw, PULSAR_BYTES_MAX);
    buf_init(&e->plain, PULSAR_BYTES_MAX);
    buf_add(&e->ids, &id, sizeof id);
    buf_add_span(&e->raw, bytes);
    e->payload = buf_span(&e->raw);
    if (bytes.n >= 6 && be_get16(bytes.p) == PULSAR_CHECKSUM_MAGIC) {
        e->payload = span_of(e->raw.p + 6, bytes.n - 6);
        if (be_get32(bytes.p + 2) != pulsar_checksum(e->payload))
            e->error = "the checksum does not match";
    }
    e->metadata = pw_take(&pw__metadata__descriptor, &e->payload);
    if (e->metadata == NULL)
        e->error = "the metadata is malformed";
    if (is_truncated)
        pulsar_entry_truncate(e);
    return e;
}

void pulsar_entry_free(struct pulsar_entry *e) {
    if (e == NULL)
        return;
    pw_free(e->metadata);
    pw_free(e->member);
    buf_release(&e->ids);
    buf_release(&e->raw);
    buf_release(&e->plain);
    free(e);
}

struct pulsar_id pulsar_entry_id(const struct pulsar_entry *e) {
    struct pulsar_id id;
    memcpy(&id, e->ids.p + e->ids.n - sizeof id, sizeof id);
    return id;
}

void pulsar_entry_truncate(struct pulsar_entry *e) {
    struct buf excerpt;
    buf_init(&excerpt, EXCERPT_BYTES);
    buf_add(&excerpt, e->payload.p, e->payload.n < EXCERPT_BYTES ? e->payload.n : EXCERPT_BYTES);
    buf_release(&e->raw);
    e->raw = excerpt;
    e->payload = buf_span(&e->raw);
    e->is_truncated = true;
    e->error = "the message is too large";
}

/* The Java client flushes its stream without ending it. */
static bool inflate_exactly(struct span in, uint8_t *out, size_t n) {
    z_stream z = {
        .next_in = in.p, .avail_in = (uInt)in.n, .next_out = out, .avail_out = (uInt)n + 1};
    if (inflateInit(&z) != Z_OK)
        return false;
    int status = inflate(&z, Z_SYNC_FLUSH);
    inflateEnd(&z);
    return (status == Z_OK || status == Z_STREAM_END) && z.total_out == n;
}

static bool decompress(uint32_t compression, struct span in, size_t n, struct buf *plain) {
    uint8_t *out = buf_reserve(plain, n + 1);
    plain->n = n;
    switch (compression) {
    case COMPRESSION_LZ4:
        return LZ4_decompress_safe((const char *)in.p, (char *)out, (int)in.n, (int)n) == (int)n;
    case COMPRESSION_ZLIB:
        return inflate_exactly(in, out, n);
    case COMPRESSION_ZSTD:
        return ZSTD_decompress(out, n, in.p, in.n) == n;
    case COMPRESSION_SNAPPY:
        return snappy_uncompress((const char *)in.p, in.n, (char *)out, &n) == SNAPPY_OK &&
               n == plain->n;
    default:
        return false;
    }
}

static bool take_member(struct pulsar_entry *e, struct span *in, struct span *ret_value) {
    pw_free(e->member);
    e->member = pw_take(&pw__batch_member__descriptor, in);
    if (e->member == NULL || e->member->size > in->n)
        return false;
    *ret_value = span_of(in->p, e->member->size);
    *in = span_of(in->p + ret_value->n, in->n - ret_value->n);
    return true;
}

static bool is_valid_batch(struct pulsar_entry *e) {
    struct span rest = e->payload, value;
    for (uint32_t i = 0; i < e->metadata->batch_size; i++)
        if (!take_member(e, &rest, &value))
            return false;
    return rest.n == 0 && e->metadata->batch_size > 0;
}

/* Returns an error or NULL. */
static const char *unpack(struct pulsar_entry *e) {
    const Pw__Metadata *m = e->metadata;
    if (m->n_encryption_keys > 0)
        return "the message is encrypted";
    if (m->compression != COMPRESSION_NONE && e->payload.n > 0) {
        if (m->uncompressed_size >= PULSAR_BYTES_MAX)
            return "the message is too large to decompress";
        if (!decompress(m->compression, e->payload, m->uncompressed_size, &e->plain))
            return "the message cannot be decompressed";
        e->payload = buf_span(&e->plain);
    }
    return m->has_batch_size && !is_valid_batch(e) ? "the batch is malformed" : NULL;
}

void pulsar_entry_unpack(struct pulsar_entry *e) {
    if (e->error == NULL)
        e->error = unpack(e);
    if (e->error != NULL)
        e->payload = buf_span(&e->raw);
    else if (e->plain.n > 0)
        buf_release(&e->raw);
    e->count = e->error == NULL && e->metadata->has_batch_size ? e->metadata->batch_size : 1;
}

const Pw__BatchMember *pulsar_entry_take(struct pulsar_entry *e, struct span *ret_value) {
    assert(e->taken < e->count);
    e->taken++;
    const Pw__Metadata *m = e->metadata;
    const Pw__BatchMember *message = &e->single;
    *ret_value = e->payload;
    if (m == NULL)
        return message;
    if (e->error == NULL && m->has_batch_size) {
        bool is_valid = take_member(e, &e->payload, ret_value);
        assert(is_valid);
        message = e->member;
    } else {
        e->single = (Pw__BatchMember){.properties = m->properties,
                                      .n_properties = m->n_properties,
                                      .has_key = m->has_key,
                                      .key = m->key,
                                      .key_is_base64 = m->key_is_base64,
                                      .has_ordering_key = m->has_ordering_key,
                                      .ordering_key = m->ordering_key,
                                      .event_time = m->event_time,
                                      .value_is_null = m->value_is_null};
    }
    if (message->value_is_null && ret_value->n == 0)
        ret_value->p = NULL;
    return message;
}
