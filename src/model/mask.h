/* Masks hide payload fields and headers from people (docs/security.md). A queue's mask is a JSON array
 * of "payload", "payload.PATH" and "header.NAME". Content that cannot be inspected is hidden whole.
 * Pure functions; any thread. */
#pragma once

#include "model/fields.h"

#define MASK_PLACEHOLDER "[masked]"
#define MASK_PATHS_MAX 32
#define MASK_PATH_BYTES 200
#define MASK_PAYLOAD_BYTES (256 * 1024) /* a larger payload is not parsed */

/* Validates the policy member. */
void mask_check(const struct json *mask, struct field_errors *errors);
/* True if `mask` has every entry of `other`. NULL is an empty mask. */
bool mask_includes(const struct json *mask, const struct json *other);
/* Appends a mask that hides everything that either does; if it would have too many entries, one that hides all content.
 * False, with nothing appended, if `mask` is enough. */
bool mask_merge(const struct json *mask, const struct json *other, struct buf *out);

/* These append the masked text and return true. If they return false, nothing needs hiding and `out` is
 * to be ignored. A payload over MASK_PAYLOAD_BYTES is never dereferenced. */
bool mask_payload(const struct json *mask, struct span payload, struct buf *out);
bool mask_headers(const struct json *mask, struct span headers, struct buf *out);
/* For a decoded payload; the result is always JSON. If its members are Protobuf field numbers, nested
 * types are only inferred and names are unknown. A path then hides its whole first field, or everything. */
bool mask_decoded(const struct json *mask, struct span json, bool is_numbered, struct buf *out);
/* True if the mask has an entry for the payload or a part of it. */
bool mask_covers_payload(const struct json *mask);

bool mask_is_placeholder(const struct json *value);
/* True if a filter's path (base/json_edit.h) leads to or through a placeholder. */
bool mask_hides_path(const struct json *masked, struct span path);

/* Appends `edited`, a changed copy of `shown`, with each placeholder replaced by the value that it hides
 * in `original`. False if a placeholder is not where `shown` has one: values never move, because
 * another position might not be masked. */
bool mask_restore(struct span edited, struct span shown, struct span original,
                  struct buf *out) MUST_CHECK;
