/* Authenticated, concurrent requests to the REST API of Pub/Sub. One thread at a time. A call that returns
 * false has called source_fail(). */
#pragma once

#include "sources/pubsub/names.h"
#include "sources/rest.h"

#define PUBSUB_BATCH_MESSAGES 1000
#define PUBSUB_CONCURRENT_REQUESTS 32
#define PUBSUB_ENDPOINT_SIZE 300

struct pubsub_client {
    struct rest_client rest; /* first */
    const char *project;
    char endpoint[PUBSUB_ENDPOINT_SIZE];            /* without a final slash */
    char monitoring_endpoint[PUBSUB_ENDPOINT_SIZE]; /* of Cloud Monitoring, or empty */
    bool uses_tls;
    bool uses_emulator_host; /* of the environment; it gets no credentials */
    uint64_t generation;     /* of the credential in the latest request */
};

/* Validates the URL, the endpoint and the choice of credentials, without I/O. */
bool pubsub_client_check(struct source_context *context);
bool pubsub_client_init(struct pubsub_client *c, struct source_context *context);
void pubsub_client_release(struct pubsub_client *c); /* after its requests */

/* The caller writes the body, if there is one. */
struct rest_request *pubsub_request_new(struct pubsub_client *c, const char *action);
/* Requests the resource, or with NULL the project's collection, followed by `suffix`, such as ":pull". */
void pubsub_request_start(struct pubsub_client *c, struct rest_request *r, const char *collection,
                          const struct resource_name *name, const char *suffix);
void pubsub_request_start_url(struct pubsub_client *c, struct rest_request *r, const char *url);
/* Waits for the request, and checks that it succeeded. */
bool pubsub_request_finish(struct rest_request *r);
/* The server rejected this request or its resource, and repeating it would not help. */
bool pubsub_request_is_rejected(const struct rest_request *r);

/* Calls `visit` for every subscription of a topic, as a string, or with NULL of the project, as an object.
 * If the server rejects the listing, succeeds with its HTTP status in *ret_rejection, which is otherwise 0. */
bool pubsub_client_list(struct pubsub_client *c, const struct resource_name *topic,
                        bool (*visit)(void *ctx, const struct json *item), void *ctx,
                        long *ret_rejection);
