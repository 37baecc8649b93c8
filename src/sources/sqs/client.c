#include "sources/sqs/client.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/sqs/members.h"
#include "wire/sqs/sign.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define CONTENT_TYPE "application/x-amz-json-1.0"
#define REGION_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-"
#define HOST_CHARACTERS REGION_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ._:[]"
#define SILENCE_SECONDS_MAX (SQS_POLL_SECONDS + 20L)
#define REQUEST_SECONDS_MAX 120L
#define REPLY_BYTES_MAX (32 * 1024 * 1024) /* ten messages of 1 MiB, tripled by JSON escapes */
#define STOP_CHECK_MS 100

struct endpoint {
    bool uses_tls;
    char host[264], region[64];
};

struct sqs_client {
    struct source_context *context;
    struct endpoint endpoint;
    CURL *prototype;
    CURLM *multi;
    char error[CURL_ERROR_SIZE];
};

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

/* Adds a header to the request and, if it is signed, to the canonical request. */
static void add_header(struct sqs_request *r, const char *prefix, struct span value,
                       struct buf *canonical) {
    struct buf line;
    buf_init(&line, SIZE_MAX);
    buf_add_str(&line, prefix);
    buf_add_span(&line, value);
    buf_add_byte(&line, '\0');
    r->headers = curl_slist_append(r->headers, (const char *)line.p);
    assert(r->headers != NULL);
    if (canonical != NULL)
        buf_printf(canonical, "%s\n", (const char *)line.p);
    buf_release(&line);
}

static void sign(struct sqs_request *r, const struct credentials *credentials) {
    const struct endpoint *e = &r->client->endpoint;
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
    add_header(r, "authorization: AWS4-HMAC-SHA256 Credential=", buf_span(&text), NULL);
    buf_release(&text);
}

static bool is_visible_ascii(struct span s) {
    for (size_t i = 0; i < s.n; i++)
        if (s.p[i] <= ' ' || s.p[i] > '~')
            return false;
    return true;
}

/* Reads the secret for every request, because temporary credentials expire. */
static bool authenticate(struct sqs_request *r) {
    struct source_context *context = r->client->context;
    struct buf text;
    struct json_error error;
    buf_init(&text, SIZE_MAX);
    bool ok = source_secret(context, "credentials", &text);
    struct json *json = ok ? json_parse(buf_span(&text), &error) : NULL;
    const struct credentials c = {sqs_text(json, "AccessKeyId"), sqs_text(json, "SecretAccessKey"),
                                  sqs_text(json, "SessionToken")};
    if (c.key.n > 0 && c.secret.n > 0 && is_visible_ascii(c.key) && is_visible_ascii(c.token))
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
    c->context = context;
    if (read_endpoint(context, &c->endpoint)) {
        char url[sizeof c->endpoint.host + 16];
        snprintf(url, sizeof url, "%s://%s/", c->endpoint.uses_tls ? "https" : "http",
                 c->endpoint.host);
        c->prototype = transport_new(context, url, c->error);
    }
    if (c->prototype == NULL) {
        free(c);
        return NULL;
    }
    curl_easy_setopt(c->prototype, CURLOPT_TIMEOUT, REQUEST_SECONDS_MAX);
    curl_easy_setopt(c->prototype, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(c->prototype, CURLOPT_LOW_SPEED_TIME, SILENCE_SECONDS_MAX);
    c->multi = curl_multi_init();
    assert(c->multi != NULL);
    return c;
}

void sqs_client_free(struct sqs_client *c) {
    curl_multi_cleanup(c->multi);
    transport_free(c->prototype);
    free(c);
}

static void finish(const CURLMsg *message) {
    char *pointer = NULL;
    curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &pointer);
    struct sqs_request *r = (void *)pointer;
    r->is_done = true;
    r->code = message->data.result;
    if (r->code == CURLE_OK) {
        /* One damaged body must not make the others unreadable; its MD5 reveals it. */
        struct json_error error;
        r->reply = json_parse_lossy(buf_span(&r->received), &error);
        curl_easy_getinfo(r->curl, CURLINFO_RESPONSE_CODE, &r->status);
    } else if (r->code == CURLE_WRITE_ERROR) {
        snprintf(r->error, sizeof r->error, "the reply to %s exceeds %d bytes", r->action,
                 REPLY_BYTES_MAX);
    }
    buf_release(&r->received);
}

void sqs_client_run(struct sqs_client *c, int wait_ms) {
    const int64_t deadline = clock_awake_ms() + wait_ms;
    for (;;) {
        int count;
        curl_multi_perform(c->multi, &count);
        for (const CURLMsg *m; (m = curl_multi_info_read(c->multi, &count)) != NULL; wait_ms = 0)
            finish(m);
        int64_t left_ms = deadline - clock_awake_ms();
        if (wait_ms == 0 || left_ms <= 0)
            return;
        curl_multi_poll(c->multi, NULL, 0, (int)left_ms, NULL);
    }
}

/* -- requests -------------------------------------------------------------------------------- */

struct sqs_request *sqs_request_new(struct sqs_client *c, const char *action,
                                    const char *queue_url) {
    struct sqs_request *r = mem_alloc(sizeof *r);
    r->client = c;
    r->action = action;
    buf_init(&r->body, SIZE_MAX);
    buf_init(&r->received, REPLY_BYTES_MAX);
    json_writer_init(&r->parameters, &r->body);
    json_begin(&r->parameters, '{');
    if (queue_url != NULL)
        sqs_put_text(&r->parameters, "QueueUrl", span_str(queue_url));
    return r;
}

void sqs_request_free(struct sqs_request *r) {
    if (r == NULL)
        return;
    if (r->curl != NULL)
        curl_multi_remove_handle(r->client->multi, r->curl);
    curl_easy_cleanup(r->curl);
    curl_slist_free_all(r->headers);
    buf_release(&r->body);
    buf_release(&r->received);
    json_free(r->reply);
    free(r);
}

void sqs_request_start(struct sqs_request *r) {
    json_end(&r->parameters, '}');
    if (!authenticate(r)) {
        memcpy(r->error, r->client->context->error, sizeof r->error);
        r->is_done = true;
        return;
    }
    add_header(r, "Expect:", span_str(""), NULL);
    r->curl = curl_easy_duphandle(r->client->prototype);
    assert(r->curl != NULL);
    curl_easy_setopt(r->curl, CURLOPT_PRIVATE, r);
    curl_easy_setopt(r->curl, CURLOPT_ERRORBUFFER, r->error);
    transport_set_output(r->curl, &r->received);
    curl_easy_setopt(r->curl, CURLOPT_HTTPHEADER, r->headers);
    curl_easy_setopt(r->curl, CURLOPT_POSTFIELDS, r->body.p);
    curl_easy_setopt(r->curl, CURLOPT_POSTFIELDSIZE, (long)r->body.n);
    curl_multi_add_handle(r->client->multi, r->curl);
}

/* The part after '#' in "com.amazonaws.sqs#QueueDoesNotExist". */
static struct span error_code(const struct sqs_request *r) {
    struct span type = sqs_text(r->reply, "__type");
    const uint8_t *hash = type.n > 0 ? memchr(type.p, '#', type.n) : NULL;
    return hash != NULL ? span_of(hash + 1, type.n - (size_t)(hash + 1 - type.p)) : type;
}

/* Only the first line: after a signature error, AWS quotes the request with its session token. */
static struct span error_message(const struct sqs_request *r) {
    struct span text = sqs_text(r->reply, json_get(r->reply, "message") ? "message" : "Message");
    if (text.n == 0)
        return span_str("no details");
    const uint8_t *end = memchr(text.p, '\n', text.n);
    return span_cut_utf8(end != NULL ? span_of(text.p, (size_t)(end - text.p)) : text, 350);
}

bool sqs_request_check(const struct sqs_request *r) {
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

bool sqs_request_run(struct sqs_request *r) {
    sqs_request_start(r);
    while (!r->is_done)
        sqs_client_run(r->client, STOP_CHECK_MS);
    return sqs_request_check(r);
}

bool sqs_request_has_error(const struct sqs_request *r, const char *code) {
    return span_equal_str(error_code(r), code);
}

bool sqs_request_lacks_queue(const struct sqs_request *r) {
    return sqs_request_has_error(r, "QueueDoesNotExist") ||
           sqs_request_has_error(r, "AWS.SimpleQueueService.NonExistentQueue");
}

bool sqs_request_is_rejected(const struct sqs_request *r) {
    return r->status >= 400 && r->status < 500;
}
