/* Validates a value against a JSON Schema of drafts 4 to 2020-12 (docs/sources/frameworks.md#editing). Any thread. */
#pragma once

#include "model/schema/violation.h"

/* `schemas` is as for schema_index_init. Also returns false if conformance cannot be decided: the schema is
 * invalid, uses a keyword that is not implemented, or takes too much work. */
bool json_schema_validate(struct span schemas, const struct json *value,
                          struct violation *ret_violation) MUST_CHECK;
