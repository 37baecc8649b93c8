/* Validates an edited record against its schema and encodes it (docs/sources/frameworks.md#editing). Any thread. */
#pragma once

#include "model/schema/payload.h"
#include "model/schema/violation.h"

/* `p` is the decoded form of an Avro or JSON Schema `payload`, and `json` is its new value. Appends the new
 * payload, with the same framing. */
bool payload_encode(const struct decoded_payload *p, struct span payload, struct span json,
                    struct buf *out, struct violation *ret_violation) MUST_CHECK;

/* Pulsar describes JSON records with an Avro schema. Its clients write them in various ways, so this checks
 * only what differs from `original`. True if `schema` is of another kind. */
bool payload_check_json_record(struct span schema, struct span original, struct span json,
                               struct violation *ret_violation) MUST_CHECK;
