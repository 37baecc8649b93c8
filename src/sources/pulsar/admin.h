/* Reads statistics from Pulsar's admin API, if the option admin-url names it. One thread at a time. */
#pragma once

#include "sources/rest.h"

struct pulsar_admin {
    struct rest_client rest;
    const char *url; /* NULL: not available */
};

bool pulsar_admin_check(struct source_context *context, bool uses_tls);
/* Release it also after a failure. */
bool pulsar_admin_init(struct pulsar_admin *a, struct source_context *context);
void pulsar_admin_release(struct pulsar_admin *a);

/* Requests a resource, such as "stats", of a full topic name. The caller frees the request. */
struct rest_request *pulsar_admin_start(struct pulsar_admin *a, const char *topic,
                                        const char *resource);
struct rest_request *pulsar_admin_start_for_namespace(struct pulsar_admin *a, const char *topic,
                                                      const char *resource);
/* Waits for the reply. If it is NULL, the request's `error` says why. */
const struct json *pulsar_admin_wait(struct rest_request *r);
/* True if a repeat of the finished request would fail too. */
bool pulsar_admin_is_refusal(const struct rest_request *r);
