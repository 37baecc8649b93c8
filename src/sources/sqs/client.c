#include "sources/sqs/client.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/sqs/members.h"
#include "wire/sqs/sign.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define CONTENT_TYPE "application/x-amz-json-1.0"
#define REGION_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-"
#define HOST_CHARACTERS REGION_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ._:[]"
#define SILENCE_SECONDS_MAX (SQS_POLL_SECONDS + 20L)
#define REPLY_BYTES_MAX (32 * 1024 * 1024) /* ten messages of 1 MiB, tripled by JSON escapes */

struct endpoint {
    bool uses_tls;
    char host[264], region[64];
};

struct sqs_client {
    struct rest_client rest; /* first */
    struct endpoint endpoint;
};

static const struct endpoint *endpoint_of(const struct rest_request *r) {
    return &((const struct sqs_client *)r->client)->endpoint;
}

/* -- the endpoint ---------------------------------------------------------------------------- */

static bool read_region(struct source_context *context, struct endpoint *e) {
    struct span region = span_str(source_option(context->config, "region"));
    const char *first_dot = strchr(e->host, '.'), *domain = strstr(e->host, ".amazonaws.com");
    if (region.p == NULL && domain == NULL)
        region = span_str("us-east-1");
    else if (region.p == NULL && first_dot < domain)
        region = span_of(first_dot + 1, (size_t)(domain - first_dot) - 1);
    if (region.n == 0 || region.n >= sizeof e->region ||
        strspn((const char *)region.p, REGION_CHARACTERS) != region.n)
        return source_fail(context, "set the option region to a name such as eu-west-1");
    memcpy(e->region, region.p, region.n);
    return true;
}

static bool read_endpoint(struct source_context *context, struct endpoint *e) {
    const char *url = context->config->url, *host = strstr(url, "://") + 3;
    size_t n = strspn(host, HOST_CHARACTERS);
    *e = (struct endpoint){.uses_tls = strncmp(url, "sqs:", 4) == 0};
    if (n == 0 || n >= sizeof e->host || (host[n] != '\0' && strcmp(host + n, "/") != 0))
        return source_fail(
            context,
            "the URL must be sqs://HOST[:PORT] or sqs+http://HOST[:PORT], without a queue");
    memcpy(e->host, host, n);
    return read_region(context, e);
}

bool sqs_endpoint_check(struct source_context *context) {
    struct endpoint e;
    return read_endpoint(context, &e) && transport_check(context, e.uses_tls);
}

/* -- Signature Version 4 --------------------------------------------------------------------- */

struct credentials {
    struct span key, secret, token;
};

/* Adds a header to the request and to the canonical request. */
static void add_header(struct rest_request *r, const char *prefix, struct span value,
                       struct buf *canonical) {
    rest_request_add_header(r, prefix, value);
    buf_printf(canonical, "%s%.*s\n", prefix, (int)value.n, value.p);
}

static void sign(struct rest_request *r, const struct credentials *credentials) {
    const struct endpoint *e = endpoint_of(r);
    const time_t now = clock_now_ms() / 1000;
    char stamp[20], scope[128], names[80];
    struct tm tm;
    strftime(stamp, sizeof stamp, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &tm));
    snprintf(scope, sizeof scope, "%.8s/%s/sqs/aws4_request", stamp, e->region);
    snprintf(names, sizeof names, "content-type;host;x-amz-date;%sx-amz-target",
             credentials->token.n > 0 ? "x-amz-security-token;" : "");

    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_add_str(&text, "POST\n/\n\n");
    add_header(r, "content-type:", span_str(CONTENT_TYPE), &text);
    add_header(r, "host:", span_str(e->host), &text);
    add_header(r, "x-amz-date:", span_str(stamp), &text);
    if (credentials->token.n > 0)
        add_header(r, "x-amz-security-token:", credentials->token, &text);
    add_header(r, "x-amz-target:AmazonSQS.", span_str(r->action), &text);
    const struct hex_digest body = sign_hash(buf_span(&r->body));
    buf_printf(&text, "\n%s\n%s", names, body.text);

    uint8_t key[SIGN_KEY_BYTES];
    sign_key(credentials->secret, span_str(scope), key);
    const struct hex_digest signature = sign_request(key, stamp, span_str(scope), buf_span(&text));
    buf_clear(&text);
    buf_add_span(&text, credentials->key);
    buf_printf(&text, "/%s, SignedHeaders=%s, Signature=%s", scope, names, signature.text);
    rest_request_add_header(r, "authorization: AWS4-HMAC-SHA256 Credential=", buf_span(&text));
    buf_release(&text);
}

/* Reads the secret for every request, because temporary credentials expire. */
static bool authenticate(struct rest_request *r) {
    struct source_context *context = r->client->context;
    struct buf text;
    struct json_error error;
    buf_init(&text, SIZE_MAX);
    bool ok = source_secret(context, "credentials", &text);
    struct json *json = ok ? json_parse(buf_span(&text), &error) : NULL;
    const struct credentials c = {member_text(json, "AccessKeyId"),
                                  member_text(json, "SecretAccessKey"),
                                  member_text(json, "SessionToken")};
    if (c.key.n > 0 && c.secret.n > 0 && rest_is_visible_ascii(c.key) &&
        rest_is_visible_ascii(c.token))
        sign(r, &c);
    else if (ok)
        ok = source_fail(
            context,
            "the secret %s must be a JSON object with AccessKeyId, SecretAccessKey and optionally SessionToken",
            source_option(context->config, "credentials"));
    json_free(json);
    buf_release(&text);
    return ok;
}

/* -- the client ------------------------------------------------------------------------------ */

struct sqs_client *sqs_client_new(struct source_context *context) {
    struct sqs_client *c = mem_alloc(sizeof *c);
    if (read_endpoint(context, &c->endpoint) && rest_client_init(&c->rest, context))
        return c;
    free(c);
    return NULL;
}

void sqs_client_free(struct sqs_client *c) {
    rest_client_release(&c->rest);
    free(c);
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

void sqs_request_start(struct rest_request *r) {
    const struct endpoint *e = endpoint_of(r);
    char url[sizeof e->host + 16];
    snprintf(url, sizeof url, "%s://%s/", e->uses_tls ? "https" : "http", e->host);
    json_end(&r->parameters, '}');
    if (authenticate(r))
        rest_request_start(r, url, SILENCE_SECONDS_MAX);
    else
        rest_request_fail(r);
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

bool sqs_request_check(const struct rest_request *r) {
    struct source_context *context = r->client->context;
    if (r->status == 200 && json_is(r->reply, JSON_OBJECT))
        return true;
    if (r->status == 0)
        return transport_fail(context, r->code, r->error);
    struct span code = span_cut_utf8(error_code(r), 100), message = error_message(r);
    if (code.n == 0)
        return source_fail(context, "%s: HTTP status %ld without an SQS reply", r->action,
                           r->status);
    return source_fail(context, "%s: %.*s: %.*s", r->action, (int)code.n, code.p, (int)message.n,
                       message.p);
}

bool sqs_request_run(struct rest_request *r) {
    sqs_request_start(r);
    rest_request_wait(r);
    return sqs_request_check(r);
}

bool sqs_request_has_error(const struct rest_request *r, const char *code) {
    return span_equal_str(error_code(r), code);
}

bool sqs_request_lacks_queue(const struct rest_request *r) {
    return sqs_request_has_error(r, "QueueDoesNotExist") ||
           sqs_request_has_error(r, "AWS.SimpleQueueService.NonExistentQueue");
}

bool sqs_request_is_rejected(const struct rest_request *r) {
    return r->status >= 400 && r->status < 500;
}
