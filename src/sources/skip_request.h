/* The body of POST /sources/{name}/skip (docs/sources/kafka.md#stuck-consumers). Any thread. */
#pragma once

#include "model/fields.h"

#define SKIP_RECORDS_MAX 1000

/* Points into the body. */
struct skip_request {
    const char *group, *topic;
    int64_t partition, count;
    const struct json *offsets; /* `count` integers; may be NULL in a dry run */
    bool is_dry_run;
    struct span error_class, error, detail;
};

/* The result is valid only if no error was added. */
struct skip_request skip_request_read(const struct json *body, struct field_errors *errors);
