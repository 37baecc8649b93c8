/* What each AMQP 1.0 value means in the message model (src/protocols/README.md#value-types). Headers, routing rules
 * and bodies all read values through this conversion. Pure functions; any thread. */
#pragma once

#include "model/metadata/header_table.h"
#include "model/metadata/value.h"
#include "wire/amqp1/decimal.h"
#include "wire/amqp1/reader.h"

/* .NET counts time in ticks of 100 ns since the year 1. */
#define DOTNET_TICKS_PER_MS 10000
#define DOTNET_EPOCH_MS INT64_C(62135596800000)

enum amqp1_dotnet_type { DOTNET_NONE, DOTNET_DATE_TIME_OFFSET, DOTNET_TIME_SPAN };
enum amqp1_dotnet_type amqp1_dotnet_type_of(const struct amqp1_value *v);

/* Must not be copied, because `value` may point into `text`. */
struct amqp1_scalar {
    struct value value;
    bool
        is_wide_number; /* no numeric type of the model holds it, so `value` is a string of its digits */
    int64_t time_ms; /* of a timestamp, whose `value` has whole seconds */
    char text[AMQP1_DECIMAL_TEXT_SIZE];
};

/* False for a list, map or array, also behind a descriptor. */
bool amqp1_scalar_read(const struct amqp1_value *v, struct amqp1_scalar *ret) MUST_CHECK;
/* The value that rules compute with: a wide number is a double, and a timestamp has milliseconds. */
struct value amqp1_scalar_operand(const struct amqp1_scalar *s);
void amqp1_scalar_to_json(const struct amqp1_scalar *s, struct buf *out);

/* The name that a map's key has in a table or JSON object: its text, or else its JSON. Valid until `memory` changes. */
struct span amqp1_key_name(const struct amqp1_value *key, struct buf *memory);
/* The value behind all descriptors. */
struct amqp1_value amqp1_innermost(const struct amqp1_value *v);

enum amqp1_conversion {
    CONVERSION_CURRENT,
    /* In stored messages only. Decimals are binary, a char is its code point, a large ulong is a double, descriptors
     * are ignored, and map entries without a text key are omitted. */
    CONVERSION_LEGACY,
    CONVERSION_NONE,
};

/* Appends a value in the encoding of model/metadata/value.h. Returns false if that loses its type. */
bool amqp1_value_to_model(const struct amqp1_value *v, struct buf *out);
bool amqp1_converts_to(const struct amqp1_value *v, enum amqp1_conversion conversion,
                       const struct table_item *item);
/* The conversion that made a header from `original`, or CONVERSION_NONE if the header has changed since. */
enum amqp1_conversion amqp1_conversion_of(const struct amqp1_value *original,
                                          const struct table_item *header);

/* Appends a value of the model in its default AMQP type. `depth` counts the containers around it. */
void amqp1_value_from_model(const struct value *v, unsigned depth, struct buf *out);
