/* Concurrent HTTP requests with JSON replies, for connectors. One thread at a time. */
#pragma once

#include "sources/transport.h"

struct rest_client {
    struct source_context *context;
    CURL *prototype;
    CURLM *multi;
    char error[CURL_ERROR_SIZE];
};

struct rest_request {
    struct rest_client *client;
    const char *action;            /* for error texts and sources/throttle.h */
    struct json_writer parameters; /* writes to `body` */
    struct buf body;               /* a request without one is a GET */
    const char *method;            /* instead of GET or POST, or NULL */
    /* If not 0, the transfer pauses at about this many bytes of the reply, until rest_request_resume(). */
    size_t pause_bytes;
    bool ignores_stop; /* it continues when the source stops, so its owner must limit the wait */
    bool is_sent_once; /* a second copy would have an effect, so a lost reply is a failure */

    bool is_paused;
    bool is_done;
    CURLcode code;
    long status;         /* of a complete HTTP reply, else 0 */
    struct json *reply;  /* NULL unless it is JSON */
    struct buf received; /* the reply, unless it is JSON */
    size_t reply_bytes;
    char error[SOURCE_TEXT_MAX]; /* if the status is 0 */
    struct answer_text quote;    /* if the status is that of an error */
    bool may_have_effect;        /* it was sent, and not refused */

    /* Private. */
    CURL *curl;
    struct curl_slist *headers;
};

bool rest_client_init(struct rest_client *c, struct source_context *context);
void rest_client_release(struct rest_client *c); /* after its requests */
/* Advances all requests, until one of them is done or wait_ms have passed. */
void rest_client_run(struct rest_client *c, int wait_ms);

/* A reply over the maximum ends the request with CURLE_WRITE_ERROR. */
struct rest_request *rest_request_new(struct rest_client *c, const char *action,
                                      size_t reply_bytes_max);
void rest_request_free(struct rest_request *r); /* cancels it; accepts NULL */
/* `prefix` includes the colon. The value must not contain control characters. */
void rest_request_add_header(struct rest_request *r, const char *prefix, struct span value);
/* The request fails if the server is silent for that long, and at once during a wait that the server has asked for. */
void rest_request_start(struct rest_request *r, const char *url, long silence_seconds);
/* Ends the request, whether it has started or not, with the error of the last source_fail(). */
void rest_request_fail(struct rest_request *r);
void rest_request_resume(struct rest_request *r);
void rest_request_wait(struct rest_request *r);
/* Discards the reply and the headers, so that the request can start again with the same body. */
void rest_request_reset(struct rest_request *r);
/* The time in the reply's Date header, or 0. */
int64_t rest_request_date(const struct rest_request *r);
/* For the deliveries of a failed request that may succeed later. */
static inline enum source_outcome rest_request_retry_outcome(const struct rest_request *r) {
    return r->may_have_effect ? SOURCE_RETRY : SOURCE_DEFERRED;
}

/* True if a credential can be sent in a header as it is. */
bool rest_is_visible_ascii(struct span s);
