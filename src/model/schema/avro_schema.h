/* Compiles an Avro schema into a graph of types. Any thread. */
#pragma once

#include "base/json.h"

enum avro_kind {
    AVRO_NULL,
    AVRO_BOOLEAN,
    AVRO_INT,
    AVRO_LONG,
    AVRO_FLOAT,
    AVRO_DOUBLE,
    AVRO_BYTES,
    AVRO_STRING,
    AVRO_RECORD,
    AVRO_ENUM,
    AVRO_FIXED,
    AVRO_ARRAY,
    AVRO_MAP,
    AVRO_UNION,
};

const char *avro_kind_name(enum avro_kind kind);

/* A decimal over either limit is treated as bytes. */
#define AVRO_SCALE_MAX 150
#define AVRO_DECIMAL_BYTES_MAX 64

struct avro_member {
    struct span name;
    const struct avro_type *type;
    const struct json *default_value; /* of a field, or NULL */
};

struct avro_type {
    enum avro_kind kind;
    bool is_decimal, is_uuid;
    int64_t precision;           /* of a decimal; 0 if the schema has none */
    size_t scale;                /* of a decimal */
    uint64_t size;               /* of a fixed */
    struct span space, name;     /* of a named type */
    struct avro_member *members; /* fields, symbols, branches, or the one item type */
    size_t count;
    struct avro_type *next, *next_named;
};

struct avro_schema {
    const struct avro_type *root;
    struct avro_type *types, *named;
    size_t named_count;
    struct json *document; /* owns the names */
};

/* `text` is a JSON array of schemas. The last one is the root and may refer to named types of the
 * others. NULL if it is invalid or over a limit. */
struct avro_schema *avro_schema_new(struct span text);
void avro_schema_free(struct avro_schema *s); /* accepts NULL */
