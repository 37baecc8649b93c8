/* Signed, concurrent requests in the JSON protocol of SQS. All requests go to the source's URL: a queue
 * URL is only a parameter, so its host receives no signature. One thread at a time. */
#pragma once

#include "sources/rest.h"

#define SQS_BATCH_ENTRIES 10
#define SQS_CONCURRENT_REQUESTS 32
#define SQS_POLL_SECONDS 10

struct sqs_client;

bool sqs_check_credentials(struct source_context *context); /* that the options select some */
struct sqs_client *sqs_client_new(struct source_context *context); /* NULL after source_fail() */
void sqs_client_free(struct sqs_client *c);                        /* after its requests */
/* The account that owns the queues, or NULL for that of the credentials. */
const char *sqs_client_account(const struct sqs_client *c);
/* Advances all requests, until one of them is done or wait_ms have passed. */
void sqs_client_run(struct sqs_client *c, int wait_ms);

/* The parameters are an open object until the request starts. `queue_url` may be NULL. */
struct rest_request *sqs_request_new(struct sqs_client *c, const char *action,
                                     const char *queue_url);
void sqs_request_start(struct rest_request *r);
/* True if a finished request succeeded; otherwise calls source_fail(). */
bool sqs_request_check(const struct rest_request *r);
/* Starts a request, waits for it and checks it. */
bool sqs_request_run(struct rest_request *r);
/* Starts requests of one client together, and waits until each is done or has failed. */
void sqs_requests_run(struct rest_request *const *requests, size_t count);

enum sqs_failure {
    SQS_TRANSIENT, /* the same request may succeed later */
    SQS_NO_QUEUE,
    SQS_DENIED,  /* by a policy or by the queue's KMS key */
    SQS_INVALID, /* the parameters or a message */
};
/* Classifies a request that sqs_request_check() did not accept. */
enum sqs_failure sqs_request_failure(const struct rest_request *r);
/* For the deliveries of such a request. */
enum source_outcome sqs_request_outcome(const struct rest_request *r);
/* For an element of a batch reply's `Failed`. Calls source_fail() with its error. */
enum source_outcome sqs_entry_outcome(const struct rest_request *r, const struct json *failed);
