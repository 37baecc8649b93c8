/* A user's own dialect as JSON: among the options of a source, or as the policy member `error_mapping`
 * (docs/sources/frameworks.md#your-own-mapping). Pure functions; any thread. */
#pragma once

#include "base/json.h"
#include "model/dialect/dialect.h"

struct field_errors;

/* Such as "header-error" or "body-error". */
const char *dialect_mapping_option(enum dialect_field field, bool is_in_body);
bool dialect_mapping_has_option(struct span name);

/* `options` may be NULL. The result points into it. */
struct dialect_mapping dialect_mapping_read(const struct json *options);
/* The name of an option whose text is invalid, or NULL. `ret_rule` begins with "must". Both are static. */
const char *dialect_mapping_find_invalid(const struct json *options, const char **ret_rule);

void error_mapping_check(const struct json *value, struct field_errors *errors);
/* The table `queues` of an error queue or a source. */
bool queue_table_is_valid(const struct json *table);
/* The queue that it assigns to the failure's consumer, or else to its topic. Empty if it has neither, or is NULL. */
struct span queue_table_find(const struct json *table, const struct dialect_failure *f);
/* Appends the path (model/content/path.h) of the field in which a message names the handler that failed. It appends nothing if there
 * is no such field. `headers` is any text that contains the names of its headers. */
void error_mapping_add_handler_path(const struct json *mapping, struct span headers,
                                    struct buf *out);
