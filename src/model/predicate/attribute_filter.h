/* The parser of attribute filters, the filter syntax of Google Cloud Pub/Sub. An attribute is a header.
 *
 *     filter = term {"AND" term} | term {"OR" term}
 *     term   = ["NOT" | "-"] ("(" filter ")" | "attributes:" key | "attributes." key ("=" | "!=") string
 *                             | "hasPrefix(attributes." key "," string ")")
 *     key    = letters, digits, "-" and "_" | string
 *
 * Pure function; any thread. */
#pragma once

#include "model/predicate/predicate.h"

#define ATTRIBUTE_FILTER_BYTES_MAX 256

/* Returns NULL and sets *ret_error if the text is invalid. The caller frees the result. */
struct predicate *attribute_filter_parse(struct span text, struct predicate_error *ret_error);
