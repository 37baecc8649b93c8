/* A source's definition: the JSON object that the API accepts and the engine stores. Any thread. */
#pragma once

#include "model/fields.h"
#include "sources/connector.h"

#define SOURCE_DEFINITION_MAX ((size_t)16 * 1024)

/* Immutable. */
struct source_definition {
    struct source_config config;
    const struct connector *connector;
    uint64_t backlog;
    struct buf text; /* canonical JSON */
    struct json *json;
    char *name;
};

/* Copies its arguments. Returns NULL after adding an error to `errors`, which must be empty. */
struct source_definition *source_definition_new(struct span name, const struct json *object,
                                                struct field_errors *errors);
void source_definition_free(struct source_definition *d); /* accepts NULL */

enum source_backlog source_backlog_after_change(const struct source_definition *old,
                                                const struct source_definition *d,
                                                uint64_t collected /* for the old one's `max` */);

/* The observation period for a destination whose own retries can take `retry_ms`. */
int64_t source_observation_ms(int64_t observe_ms, int64_t retry_ms);
/* The job's setting, or else the source's; 0 without either. */
int64_t source_observe_ms(const struct source_definition *d, int64_t job_observe_ms);
/* Changes with the value of any secret that the options name. Reads files. */
uint64_t source_secrets_version(const struct source_definition *d);
