#include "model/schema/payload.h"

#include "base/be.h"
#include "base/hash.h"
#include "base/number.h"
#include "base/varint.h"
#include "model/metadata/metadata.h"
#include "model/metadata/value.h"
#include "model/schema/avro.h"
#include "model/schema/protobuf.h"

#include <stdio.h>
#include <strings.h>

enum { MAGIC_ID = 0, MAGIC_GUID = 1, GUID_BYTES = 16 };

static const char *const format_names[] = {NULL, "avro", "protobuf", "json", "text", "amqp"};

const char *payload_format_name(enum payload_format format) {
    return format <= PAYLOAD_AMQP ? format_names[format] : NULL;
}

enum payload_format payload_format_parse(struct span name) {
    for (enum payload_format f = PAYLOAD_AVRO; f <= PAYLOAD_JSON; f++)
        if (name.n == strlen(format_names[f]) &&
            strncasecmp((const char *)name.p, format_names[f], name.n) == 0)
            return f;
    return PAYLOAD_UNKNOWN;
}

/* -- framing --------------------------------------------------------------------------------- */

static bool take_id(struct span *in, struct payload_frame *frame) {
    struct span prefix;
    if (in->p == NULL || in->n == 0 || in->p[0] != MAGIC_ID || !take_bytes(in, 5, &prefix))
        return false;
    snprintf(frame->schema_id, sizeof frame->schema_id, "%u", be_get32(prefix.p + 1));
    return true;
}

static bool read_guid(struct span in, struct payload_frame *frame) {
    if (in.n <= GUID_BYTES || in.p[0] != MAGIC_GUID)
        return false;
    char *out = frame->schema_id;
    for (size_t i = 0; i < GUID_BYTES; i++, out += 2) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            *out++ = '-';
        number_put_hex(in.p[1 + i], 2, out);
    }
    return true;
}

struct payload_frame payload_frame_of(struct span payload, struct span envelope) {
    struct payload_frame frame = {.data = payload};
    struct span header = {0}, list = metadata_unpack(envelope).headers;
    for (struct typed_header h; typed_header_next(&list, &h);)
        if (span_equal_str(h.name, SCHEMA_ID_HEADER))
            header = h.value.bytes;
    if (!read_guid(header, &frame) && !take_id(&header, &frame))
        frame.has_indexes = take_id(&frame.data, &frame);
    return frame;
}

static bool skip_indexes(struct span *data) {
    int64_t count, index;
    if (!take_zigzag(data, &count))
        return false;
    while (count > 0 && take_zigzag(data, &index))
        count--;
    return count == 0;
}

/* -- decoding -------------------------------------------------------------------------------- */

void payload_decoder_release(struct payload_decoder *d) {
    buf_release(&d->text);
    for (size_t i = 0; i < DECODER_CACHED_SCHEMAS; i++)
        avro_schema_free(d->schemas[i]);
}

static bool fail(struct payload_decoder *d, const char *error) {
    buf_clear(&d->text);
    buf_add_str(&d->text, error);
    return false;
}

static const struct avro_schema *compile(struct payload_decoder *d, struct span schemas) {
    uint64_t hash = hash64(schemas, 0);
    for (size_t i = 0; i < DECODER_CACHED_SCHEMAS; i++)
        if (d->hashes[i] == hash)
            return d->schemas[i];
    buf_add_byte(&d->text, '[');
    buf_add_span(&d->text, schemas);
    buf_add_byte(&d->text, ']');
    size_t i = d->next++ % DECODER_CACHED_SCHEMAS;
    avro_schema_free(d->schemas[i]);
    d->hashes[i] = hash;
    d->schemas[i] = avro_schema_new(buf_span(&d->text));
    return d->schemas[i];
}

static bool is_shallow(const struct json *v, unsigned depth) {
    for (size_t i = 0; i < json_count(v); i++)
        if (depth == DECODE_DEPTH_MAX ||
            !is_shallow(json_is(v, JSON_ARRAY) ? json_at(v, i) : json_member_at(v, i), depth + 1))
            return false;
    return true;
}

/* The result is embedded in replies, so it must suit strict parsers. A repeated name could also carry a
 * value past a mask. */
static bool normalize(struct payload_decoder *d, struct span json, const char *error) {
    struct json_error ignored;
    struct json *root = json_parse(json, &ignored);
    bool ok = root != NULL && is_shallow(root, 0);
    buf_clear(&d->text);
    if (ok)
        json_dump_exact(root, &d->text);
    json_free(root);
    return ok || fail(d, error);
}

static bool decode(struct payload_decoder *d, struct span schemas, struct decoded_payload *p) {
    struct span data = p->frame.data;
    if (data.n > DECODE_PAYLOAD_BYTES_MAX)
        return fail(d, "the payload is too large to decode");
    if (p->format == PAYLOAD_JSON)
        return normalize(d, data, "invalid or too deeply nested JSON");
    if (p->format == PAYLOAD_PROTOBUF)
        return ((!p->frame.has_indexes || skip_indexes(&data)) &&
                protobuf_to_json(data, &d->text)) ||
               fail(d, "invalid Protobuf message");
    const struct avro_schema *schema = p->avro = compile(d, schemas);
    if (schema == NULL)
        return fail(d, "the schema is invalid or too large");
    if (avro_to_json(schema, data, &d->text))
        return normalize(d, buf_span(&d->text), "a map key is repeated or contains NUL");
    if (schema->root->kind != AVRO_BYTES)
        return false;
    struct json_writer w; /* Confluent's serializer writes such a value without its length */
    p->is_bare_bytes = true;
    buf_clear(&d->text);
    json_writer_init(&w, &d->text);
    json_put_base64(&w, data);
    return true;
}

void payload_decode(struct payload_decoder *d, struct span schemas, struct decoded_payload *p) {
    buf_release(&d->text);
    buf_init(&d->text, SIZE_MAX); /* the decoders have their own limits */
    p->is_error = !decode(d, schemas, p);
    p->text = buf_span(&d->text);
    p->schemas = schemas;
    p->cost_bytes = (p->format == PAYLOAD_AVRO ? schemas.n : 0) + d->text.cap;
}
