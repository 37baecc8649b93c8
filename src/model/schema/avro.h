/* Converts Avro's binary encoding to JSON (docs/sources/frameworks.md#schemas has the mapping). Any thread. */
#pragma once

#include "model/schema/avro_schema.h"

/* Replaces the contents of `out` with JSON, or with an error message if it returns false. The message
 * contains no payload data, so it needs no masking. Repeated map keys are repeated in the JSON. */
bool avro_to_json(const struct avro_schema *schema, struct span data, struct buf *out) MUST_CHECK;
/* Removes one value from the front of valid data, and returns its bytes. */
struct span avro_take(const struct avro_type *t, struct span *data);
