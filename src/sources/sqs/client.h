/* Signed, concurrent requests in the JSON protocol of SQS. All requests go to the source's URL: a queue
 * URL is only a parameter, and credentials come only from the named secret. One thread at a time. */
#pragma once

#include "sources/transport.h"

#define SQS_BATCH_ENTRIES 10
#define SQS_POLL_SECONDS 10

struct sqs_client;

struct sqs_request {
    struct json_writer parameters; /* an open object, until the request starts */
    bool is_done;
    long status;        /* of a complete HTTP reply, else 0 */
    struct json *reply; /* NULL unless it is JSON */

    /* Private. */
    struct sqs_client *client;
    const char *action;
    CURL *curl;
    struct curl_slist *headers;
    struct buf body, received;
    CURLcode code;
    char error[SOURCE_TEXT_MAX];
};

/* Validates the URL and the region. */
bool sqs_endpoint_check(struct source_context *context);

struct sqs_client *sqs_client_new(struct source_context *context); /* NULL after source_fail() */
void sqs_client_free(struct sqs_client *c);                        /* after its requests */
/* Advances all requests, until one of them is done or wait_ms have passed. */
void sqs_client_run(struct sqs_client *c, int wait_ms);

/* `queue_url` may be NULL. */
struct sqs_request *sqs_request_new(struct sqs_client *c, const char *action,
                                    const char *queue_url);
void sqs_request_free(struct sqs_request *r); /* cancels it; accepts NULL */
void sqs_request_start(struct sqs_request *r);
/* True if a finished request succeeded; otherwise calls source_fail(). */
bool sqs_request_check(const struct sqs_request *r);
/* Starts a request, waits for it and checks it. */
bool sqs_request_run(struct sqs_request *r);
bool sqs_request_has_error(const struct sqs_request *r, const char *code);
bool sqs_request_lacks_queue(const struct sqs_request *r);
/* SQS is reachable, but rejected this request. */
bool sqs_request_is_rejected(const struct sqs_request *r);
