/* Converts a Protobuf message to JSON without a schema: members are named by field number
 * (docs/sources/frameworks.md#schemas has the mapping). Any thread. */
#pragma once

#include "base/bytes.h"

/* Appends JSON of at most 8 times the input's size plus 2 bytes. False if `data` is not a message. */
bool protobuf_to_json(struct span data, struct buf *out) MUST_CHECK;
