#include "sources/sqs/client.h"

#include "base/clock.h"
#include "base/glob.h"
#include "base/mem.h"
#include "credentials/aws_signature.h"
#include "sources/auth.h"
#include "sources/sqs/endpoint.h"
#include "sources/sqs/members.h"

#include <stdio.h>
#include <stdlib.h>

#define CONTENT_TYPE "application/x-amz-json-1.0"
#define SILENCE_SECONDS_MAX (SQS_POLL_SECONDS + 20L)
#define REPLY_BYTES_MAX (32 * 1024 * 1024) /* ten messages of 1 MiB, tripled by JSON escapes */
#define SKEW_MS_MAX (4 * 60 * 1000)        /* AWS rejects a signature from five minutes on */

enum { WAIT_STEP_MS = 100, STRAGGLER_MS = 5000, STRAGGLER_FACTOR = 4 };

struct sqs_client {
    struct rest_client rest; /* first */
    struct sqs_endpoint endpoint;
    int64_t clock_offset_ms; /* the server's time minus ours */
    uint64_t generation;     /* of the credential that signed the last request */
};

static struct sqs_client *client_of(const struct rest_request *r) {
    return (struct sqs_client *)r->client;
}

/* -- Signature Version 4 --------------------------------------------------------------------- */

/* Fetches the credential for every request, because temporary ones expire. */
static bool authenticate(struct rest_request *r, const char *url) {
    struct sqs_client *c = client_of(r);
    struct source_context *context = c->rest.context;
    struct credential key;
    if (!source_credential(context, context->config->credentials, url, &key))
        return false;
    c->generation = key.generation;
    char target[80];
    snprintf(target, sizeof target, "AmazonSQS.%s", r->action);
    const struct aws_signer signer = {.key_id = span_str(key.key_id),
                                      .secret = span_str(key.secret),
                                      .token = span_str(key.token),
                                      .region = c->endpoint.region,
                                      .service = "sqs",
                                      .now = clock_now_ms() + c->clock_offset_ms};
    const struct aws_post post = {.host = span_str(c->endpoint.host),
                                  .path = span_str("/"),
                                  .body = buf_span(&r->body),
                                  .content_type = CONTENT_TYPE,
                                  .target = target};
    struct buf lines = {.max = SIZE_MAX};
    aws_sign_post(&signer, &post, &lines);
    for (size_t at = 0; at < lines.n; at += strlen((const char *)lines.p + at) + 1)
        rest_request_add_header(r, (const char *)lines.p + at, span_str(""));
    buf_release(&lines);
    credential_release(&key);
    return true;
}

/* -- the client ------------------------------------------------------------------------------ */

bool sqs_check_credentials(struct source_context *context) {
    return context->config->credentials != NULL ||
           source_fail(context, "the option credentials must name a secret, or set auth=aws to use "
                                "the machine's identity");
}

struct sqs_client *sqs_client_new(struct source_context *context) {
    if (!sqs_check_credentials(context))
        return NULL;
    struct sqs_client *c = mem_alloc(sizeof *c);
    if (sqs_endpoint_read(context, &c->endpoint) && rest_client_init(&c->rest, context))
        return c;
    free(c);
    return NULL;
}

void sqs_client_free(struct sqs_client *c) {
    rest_client_release(&c->rest);
    free(c);
}

const char *sqs_client_account(const struct sqs_client *c) {
    return source_option(c->rest.context->config, "account");
}

void sqs_client_run(struct sqs_client *c, int wait_ms) {
    rest_client_run(&c->rest, wait_ms);
}

/* -- requests -------------------------------------------------------------------------------- */

struct rest_request *sqs_request_new(struct sqs_client *c, const char *action,
                                     const char *queue_url) {
    struct rest_request *r = rest_request_new(&c->rest, action, REPLY_BYTES_MAX);
    json_begin(&r->parameters, '{');
    if (queue_url != NULL)
        member_put_text(&r->parameters, "QueueUrl", span_str(queue_url));
    return r;
}

static void transmit(struct rest_request *r) {
    const struct sqs_endpoint *e = &client_of(r)->endpoint;
    char url[sizeof e->host + 16];
    snprintf(url, sizeof url, "%s://%s/", e->uses_tls ? "https" : "http", e->host);
    if (authenticate(r, url))
        rest_request_start(r, url, SILENCE_SECONDS_MAX);
    else
        rest_request_fail(r);
}

void sqs_request_start(struct rest_request *r) {
    json_end(&r->parameters, '}');
    transmit(r);
}

/* Later signatures use the server's time if it differs too much from ours. */
static void correct_clock(const struct rest_request *r) {
    const int64_t date = r->status >= 400 && r->status < 500 ? rest_request_date(r) : 0;
    const int64_t offset_ms = date - clock_now_ms();
    if (date > 0 && llabs(offset_ms - client_of(r)->clock_offset_ms) > SKEW_MS_MAX)
        client_of(r)->clock_offset_ms = offset_ms;
}

/* The part after '#' in "com.amazonaws.sqs#QueueDoesNotExist". */
static struct span error_code(const struct rest_request *r) {
    struct span type = member_text(r->reply, "__type");
    const uint8_t *hash = type.n > 0 ? memchr(type.p, '#', type.n) : NULL;
    return hash != NULL ? span_of(hash + 1, type.n - (size_t)(hash + 1 - type.p)) : type;
}

/* Only the first line: after a signature error, AWS quotes the request with its session token. */
static struct span error_message(const struct rest_request *r) {
    struct span text = member_text(r->reply, json_get(r->reply, "message") ? "message" : "Message");
    if (text.n == 0)
        return span_str("no details");
    const uint8_t *end = memchr(text.p, '\n', text.n);
    return span_cut_utf8(end != NULL ? span_of(text.p, (size_t)(end - text.p)) : text, 350);
}

static bool matches_any(struct span code, const char *const *patterns) {
    while (*patterns != NULL && !glob_match(span_str(*patterns), code))
        patterns++;
    return *patterns != NULL;
}

static bool is_credential_error(struct span code) {
    return matches_any(code,
                       (const char *const[]){"ExpiredToken*", "InvalidClientTokenId",
                                             "UnrecognizedClient*", "InvalidAccessKey*", NULL});
}

bool sqs_request_check(const struct rest_request *r) {
    struct source_context *context = r->client->context;
    if (r->status == 200 && json_is(r->reply, JSON_OBJECT))
        return true;
    if (r->status == 0)
        return transport_fail(context, r->code, r->error);
    correct_clock(r);
    struct span code = span_cut_utf8(error_code(r), 100), message = error_message(r);
    if (is_credential_error(code))
        credential_refused(context->config->credentials, client_of(r)->generation);
    if (code.n == 0)
        return source_fail(context, "%s: HTTP status %ld without an SQS reply%s", r->action,
                           r->status, r->quote.text);
    return source_fail(context, "%s: %.*s: %.*s", r->action, (int)code.n, code.p, (int)message.n,
                       message.p);
}

/* Once most requests are done, one that takes far longer is given up, so that it does not hold back their results. */
static void wait_for_all(struct rest_request *const *requests, size_t count) {
    const int64_t started_at = clock_awake_ms();
    int64_t deadline = TIME_NEVER;
    for (size_t last_done = 0;; rest_client_run(requests[0]->client, WAIT_STEP_MS)) {
        const int64_t now = clock_awake_ms();
        size_t done = 0;
        for (size_t i = 0; i < count; i++)
            done += requests[i]->is_done;
        if (done > last_done && 2 * done > count)
            deadline = now + STRAGGLER_MS + STRAGGLER_FACTOR * (now - started_at);
        last_done = done;
        if (done == count || now >= deadline)
            break;
    }
    for (size_t i = 0; i < count; i++) {
        if (requests[i]->is_done)
            continue;
        source_fail(requests[i]->client->context, "%s: SQS did not reply in time",
                    requests[i]->action);
        rest_request_fail(requests[i]);
    }
}

void sqs_requests_run(struct rest_request *const *requests, size_t count) {
    if (count == 0)
        return;
    const struct sqs_client *c = client_of(requests[0]);
    const int64_t offset_ms = c->clock_offset_ms;
    for (size_t i = 0; i < count; i++)
        sqs_request_start(requests[i]);
    wait_for_all(requests, count);
    for (size_t i = 0; i < count; i++)
        correct_clock(requests[i]);
    for (size_t i = 0; i < count && c->clock_offset_ms != offset_ms; i++) {
        if (requests[i]->status >= 400 && requests[i]->status < 500) {
            rest_request_reset(requests[i]);
            transmit(requests[i]);
        }
    }
    wait_for_all(requests, count);
}

bool sqs_request_run(struct rest_request *r) {
    sqs_requests_run(&r, 1);
    return sqs_request_check(r);
}

/* -- errors ---------------------------------------------------------------------------------- */

/* SQS also reports throttling with the status 503. */
static bool is_throttling(struct span code) {
    return matches_any(code,
                       (const char *const[]){"*Throttl*", "*Limit*", "TooManyRequests*", NULL});
}

/* Limits that pass, and credentials that may be renewed. */
static bool is_transient(struct span code) {
    return is_throttling(code) ||
           matches_any(code, (const char *const[]){"*Expired*", "*Timeout*", "*Signature*",
                                                   "*Token*", "UnrecognizedClient*",
                                                   "InvalidAccessKey*", "InvalidSecurity",
                                                   "AuthFailure", "RequestTimeTooSkewed",
                                                   "Internal*", "*Unavailable*", NULL});
}

static bool is_key_error(struct span code) {
    return matches_any(code, (const char *const[]){"Kms*", "KMS*", NULL});
}

enum sqs_failure sqs_request_failure(const struct rest_request *r) {
    const struct span code = error_code(r);
    if (r->status == 413)
        return SQS_INVALID;
    if (r->status < 400 || r->status >= 500 || r->status == 429 || code.n == 0 ||
        is_transient(code))
        return SQS_TRANSIENT;
    if (matches_any(code, (const char *const[]){"QueueDoesNotExist*", "*NonExistentQueue", NULL}))
        return SQS_NO_QUEUE;
    if (r->status == 403 || is_key_error(code) || glob_match(span_str("AccessDenied*"), code))
        return SQS_DENIED;
    return SQS_INVALID;
}

enum source_outcome sqs_request_outcome(const struct rest_request *r) {
    if (sqs_request_failure(r) != SQS_TRANSIENT)
        return SOURCE_REFUSED;
    return is_throttling(error_code(r)) ? SOURCE_DEFERRED : rest_request_retry_outcome(r);
}

enum source_outcome sqs_entry_outcome(const struct rest_request *r, const struct json *failed) {
    const struct json *fault = json_get(failed, "SenderFault");
    const struct span code = member_text(failed, "Code");
    source_fail(r->client->context, "%s%s", r->action, answer_quote(failed, (struct span){0}).text);
    if (is_key_error(code) || (json_is(fault, JSON_BOOL) && json_bool(fault)))
        return is_transient(code) ? SOURCE_DEFERRED : SOURCE_REFUSED;
    return is_throttling(code) ? SOURCE_DEFERRED : SOURCE_RETRY;
}
