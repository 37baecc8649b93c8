#include "sources/rest.h"

#include "base/clock.h"
#include "base/mem.h"
#include "outbound/proxy.h"
#include "sources/throttle.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define REQUEST_SECONDS_MAX 120L
#define STOP_CHECK_MS 100
#define IDLE_CONNECTIONS_MAX 64L

/* libcurl shares the parsed CA bundle among connections only if no CA directory is set as well. Otherwise every
 * connection holds a copy of about 1 MiB. */
static void share_ca_bundle(CURL *curl) {
    char *bundle = NULL;
    if (curl_easy_getinfo(curl, CURLINFO_CAINFO, &bundle) == CURLE_OK && bundle != NULL &&
        access(bundle, R_OK) == 0)
        curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
}

bool rest_client_init(struct rest_client *c, struct source_context *context) {
    c->context = context;
    c->prototype = transport_new(context, NULL, c->error);
    if (c->prototype == NULL)
        return false;
    curl_easy_setopt(c->prototype, CURLOPT_TIMEOUT, REQUEST_SECONDS_MAX);
    curl_easy_setopt(c->prototype, CURLOPT_LOW_SPEED_LIMIT, 1L);
    share_ca_bundle(c->prototype);
    c->multi = curl_multi_init();
    assert(c->multi != NULL);
    /* By default, the connections are closed between two rounds of requests. */
    curl_multi_setopt(c->multi, CURLMOPT_MAXCONNECTS, IDLE_CONNECTIONS_MAX);
    return true;
}

void rest_client_release(struct rest_client *c) {
    curl_multi_cleanup(c->multi);
    transport_free(c->prototype);
}

static void read_answer(struct rest_request *r) {
    const int64_t wait_ms = answer_wait_ms(r->curl);
    r->quote = transport_quote(r->client->context, r->reply, buf_span(&r->received));
    r->may_have_effect = !answer_is_refusal(r->status, wait_ms > 0);
    if (wait_ms == 0)
        return;
    char answer[SOURCE_TEXT_MAX];
    snprintf(answer, sizeof answer, "%s: HTTP status %ld%s", r->action, r->status, r->quote.text);
    source_throttle_start(r->client->context, r->action, wait_ms, answer);
}

static void finish(const CURLMsg *message) {
    char *pointer = NULL;
    curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &pointer);
    struct rest_request *r = (void *)pointer;
    r->is_done = true;
    r->is_paused = false;
    r->reply_bytes = r->received.n;
    r->code = message->data.result;
    if (proxy_has_failed(r->curl, r->code, r->error, sizeof r->error))
        r->code = CURLE_PROXY;
    if (r->code == CURLE_OK) {
        /* One damaged text must not make the other messages unreadable. */
        struct json_error error;
        r->reply = json_parse_lossy(buf_span(&r->received), &error);
        curl_easy_getinfo(r->curl, CURLINFO_RESPONSE_CODE, &r->status);
        if (r->status >= 400)
            read_answer(r);
    } else if (r->code == CURLE_WRITE_ERROR) {
        snprintf(r->error, sizeof r->error, "the reply to %s exceeds %zu bytes", r->action,
                 r->received.max);
    } else if (r->code == CURLE_ABORTED_BY_CALLBACK && r->is_sent_once && r->may_have_effect) {
        snprintf(r->error, sizeof r->error, "%s: the connection was closed without a reply",
                 r->action);
    }
    if (r->status == 0 || r->reply != NULL)
        buf_release(&r->received);
}

void rest_client_run(struct rest_client *c, int wait_ms) {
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

struct rest_request *rest_request_new(struct rest_client *c, const char *action,
                                      size_t reply_bytes_max) {
    struct rest_request *r = mem_alloc(sizeof *r);
    r->client = c;
    r->action = action;
    buf_init(&r->body, SIZE_MAX);
    buf_init(&r->received, reply_bytes_max);
    json_writer_init(&r->parameters, &r->body);
    return r;
}

void rest_request_reset(struct rest_request *r) {
    if (r->curl != NULL)
        curl_multi_remove_handle(r->client->multi, r->curl);
    curl_easy_cleanup(r->curl);
    curl_slist_free_all(r->headers);
    json_free(r->reply);
    const size_t reply_bytes_max = r->received.max;
    buf_release(&r->received);
    *r = (struct rest_request){.client = r->client,
                               .action = r->action,
                               .method = r->method,
                               .body = r->body,
                               .is_sent_once = r->is_sent_once,
                               .received.max = reply_bytes_max};
}

void rest_request_free(struct rest_request *r) {
    if (r == NULL)
        return;
    rest_request_reset(r);
    buf_release(&r->body);
    free(r);
}

void rest_request_add_header(struct rest_request *r, const char *prefix, struct span value) {
    struct buf line;
    buf_init(&line, SIZE_MAX);
    buf_add_str(&line, prefix);
    buf_add_span(&line, value);
    buf_add_byte(&line, '\0');
    r->headers = curl_slist_append(r->headers, (const char *)line.p);
    assert(r->headers != NULL);
    buf_release(&line);
}

static size_t receive_bytes(char *bytes, size_t size, size_t count, void *request) {
    struct rest_request *r = request;
    if (size * count > r->received.max - r->received.n)
        return 0;
    r->is_paused = r->pause_bytes > 0 && r->received.n >= r->pause_bytes;
    if (r->is_paused)
        return CURL_WRITEFUNC_PAUSE;
    buf_add(&r->received, bytes, size * count);
    return size * count;
}

/* If a reused connection closes without a reply, libcurl silently sends the request again on a new one. */
static int before_sending(void *request, char *remote_ip, char *local_ip, int remote_port,
                          int local_port) {
    struct rest_request *r = request;
    (void)remote_ip, (void)local_ip, (void)remote_port, (void)local_port;
    if (r->is_sent_once && r->may_have_effect)
        return CURL_PREREQFUNC_ABORT;
    r->may_have_effect = true;
    return CURL_PREREQFUNC_OK;
}

void rest_request_start(struct rest_request *r, const char *url, long silence_seconds) {
    if (!source_throttle_check(r->client->context, r->action)) {
        rest_request_fail(r);
        return;
    }
    rest_request_add_header(r, "Expect:", span_str(""));
    r->curl = curl_easy_duphandle(r->client->prototype);
    assert(r->curl != NULL);
    curl_easy_setopt(r->curl, CURLOPT_URL, url);
    proxy_apply(r->curl, url);
    curl_easy_setopt(r->curl, CURLOPT_CUSTOMREQUEST, r->method);
    curl_easy_setopt(r->curl, CURLOPT_LOW_SPEED_TIME, silence_seconds);
    curl_easy_setopt(r->curl, CURLOPT_PRIVATE, r);
    curl_easy_setopt(r->curl, CURLOPT_ERRORBUFFER, r->error);
    curl_easy_setopt(r->curl, CURLOPT_NOPROGRESS, (long)r->ignores_stop);
    curl_easy_setopt(r->curl, CURLOPT_WRITEFUNCTION, receive_bytes);
    curl_easy_setopt(r->curl, CURLOPT_WRITEDATA, r);
    curl_easy_setopt(r->curl, CURLOPT_HTTPHEADER, r->headers);
    curl_easy_setopt(r->curl, CURLOPT_PREREQFUNCTION, before_sending);
    curl_easy_setopt(r->curl, CURLOPT_PREREQDATA, r);
    if (r->body.n > 0) {
        curl_easy_setopt(r->curl, CURLOPT_POSTFIELDS, r->body.p);
        curl_easy_setopt(r->curl, CURLOPT_POSTFIELDSIZE, (long)r->body.n);
    }
    curl_multi_add_handle(r->client->multi, r->curl);
}

void rest_request_fail(struct rest_request *r) {
    if (r->curl != NULL)
        curl_multi_remove_handle(r->client->multi, r->curl);
    memcpy(r->error, r->client->context->error, sizeof r->error);
    r->is_done = true;
}

void rest_request_resume(struct rest_request *r) {
    r->pause_bytes = 0;
    r->is_paused = false;
    curl_easy_pause(r->curl, CURLPAUSE_CONT);
}

int64_t rest_request_date(const struct rest_request *r) {
    return r->status != 0 ? answer_date(r->curl) : 0;
}

void rest_request_wait(struct rest_request *r) {
    while (!r->is_done)
        rest_client_run(r->client, STOP_CHECK_MS);
}

bool rest_is_visible_ascii(struct span s) {
    for (size_t i = 0; i < s.n; i++)
        if (s.p[i] <= ' ' || s.p[i] > '~')
            return false;
    return true;
}
