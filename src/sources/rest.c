#include "sources/rest.h"

#include "base/clock.h"
#include "base/mem.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define REQUEST_SECONDS_MAX 120L
#define STOP_CHECK_MS 100

bool rest_client_init(struct rest_client *c, struct source_context *context) {
    c->context = context;
    c->prototype = transport_new(context, NULL, c->error);
    if (c->prototype == NULL)
        return false;
    curl_easy_setopt(c->prototype, CURLOPT_TIMEOUT, REQUEST_SECONDS_MAX);
    curl_easy_setopt(c->prototype, CURLOPT_LOW_SPEED_LIMIT, 1L);
    c->multi = curl_multi_init();
    assert(c->multi != NULL);
    return true;
}

void rest_client_release(struct rest_client *c) {
    curl_multi_cleanup(c->multi);
    transport_free(c->prototype);
}

static void finish(const CURLMsg *message) {
    char *pointer = NULL;
    curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &pointer);
    struct rest_request *r = (void *)pointer;
    r->is_done = true;
    r->code = message->data.result;
    if (r->code == CURLE_OK) {
        /* One damaged text must not make the other messages unreadable. */
        struct json_error error;
        r->reply = json_parse_lossy(buf_span(&r->received), &error);
        curl_easy_getinfo(r->curl, CURLINFO_RESPONSE_CODE, &r->status);
    } else if (r->code == CURLE_WRITE_ERROR) {
        snprintf(r->error, sizeof r->error, "the reply to %s exceeds %zu bytes", r->action,
                 r->received.max);
    }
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

void rest_request_free(struct rest_request *r) {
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

void rest_request_start(struct rest_request *r, const char *url, long silence_seconds) {
    rest_request_add_header(r, "Expect:", span_str(""));
    r->curl = curl_easy_duphandle(r->client->prototype);
    assert(r->curl != NULL);
    curl_easy_setopt(r->curl, CURLOPT_URL, url);
    curl_easy_setopt(r->curl, CURLOPT_LOW_SPEED_TIME, silence_seconds);
    curl_easy_setopt(r->curl, CURLOPT_PRIVATE, r);
    curl_easy_setopt(r->curl, CURLOPT_ERRORBUFFER, r->error);
    transport_set_output(r->curl, &r->received);
    curl_easy_setopt(r->curl, CURLOPT_HTTPHEADER, r->headers);
    if (r->body.n > 0) {
        curl_easy_setopt(r->curl, CURLOPT_POSTFIELDS, r->body.p);
        curl_easy_setopt(r->curl, CURLOPT_POSTFIELDSIZE, (long)r->body.n);
    }
    curl_multi_add_handle(r->client->multi, r->curl);
}

void rest_request_fail(struct rest_request *r) {
    memcpy(r->error, r->client->context->error, sizeof r->error);
    r->is_done = true;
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
