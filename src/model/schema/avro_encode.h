/* Converts an edited value from JSON to Avro's binary encoding; the inverse of avro.h. Any thread. */
#pragma once

#include "model/schema/avro_schema.h"
#include "model/schema/violation.h"

/* A value before the edit. */
struct avro_original {
    const struct json *value; /* NULL if there is none */
    struct span data; /* the valid encoding of `value`; {NULL, 0} if it was stored as JSON */
};

/* Appends the encoding of `value`. Parts that are the same in `original` are copied without validation, so
 * they keep their bytes, and a changed part keeps its union branch if it fits. If the original has no data,
 * only the result is meaningful. */
bool avro_from_json(const struct avro_schema *schema, const struct json *value,
                    struct avro_original original, struct buf *out,
                    struct violation *ret_violation) MUST_CHECK;
