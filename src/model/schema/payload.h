/* Finds the schema id of a payload in Confluent's wire format, and decodes payloads to JSON
 * (docs/sources/frameworks.md#schemas). A decoder belongs to one thread. */
#pragma once

#include "base/bytes.h"
#include "model/schema/decode_limits.h"

/* Stored in the log by number: append only. */
enum payload_format {
    PAYLOAD_UNKNOWN = 0,
    PAYLOAD_AVRO = 1,
    PAYLOAD_PROTOBUF = 2,
    PAYLOAD_JSON = 3,
    /* Only for display, never stored: */
    PAYLOAD_TEXT,
    PAYLOAD_AMQP,
};

const char *payload_format_name(enum payload_format format); /* NULL if it is unknown */
enum payload_format payload_format_parse(struct span name);  /* in either case */

struct payload_frame {
    char schema_id[SCHEMA_ID_BYTES_MAX + 1]; /* a decimal id, a GUID, or empty */
    struct span data;
    bool has_indexes; /* Protobuf data begins with message indexes */
};

#define SCHEMA_ID_HEADER "__value_schema_id"

/* Reads the id from that header in the envelope, or else from the payload's prefix. */
struct payload_frame payload_frame_of(struct span payload, struct span envelope);

struct decoded_payload {
    enum payload_format format;
    struct payload_frame frame;
    bool is_error;
    struct span text;             /* JSON, or an error message without payload data */
    const struct layers *wrapped; /* the layers that the value was unwrapped from, or NULL */
    size_t cost_bytes;            /* a measure of the work, for callers that limit theirs */
    /* For encoding an edited value: */
    struct span schemas;
    const struct avro_schema *avro;
    bool is_bare_bytes; /* an Avro `bytes` value without its length */
};

#define DECODER_CACHED_SCHEMAS 8

/* Starts as zeros. */
struct payload_decoder {
    struct buf text;
    uint64_t hashes[DECODER_CACHED_SCHEMAS];
    struct avro_schema *schemas[DECODER_CACHED_SCHEMAS]; /* NULL: invalid */
    size_t next;
};

void payload_decoder_release(struct payload_decoder *d);
/* Sets the results, which are valid until the next call. `schemas` are the referenced schemas and then the
 * root, separated by commas. For JSON, each referenced schema follows its name, and decoding needs none. */
void payload_decode(struct payload_decoder *d, struct span schemas, struct decoded_payload *p);
