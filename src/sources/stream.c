#include "sources/stream.h"

#include "base/clock.h"
#include "base/mem.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

enum { READ_BYTES = 64 * 1024, WRITE_TIMEOUT_MS = 60000, STOP_CHECK_MS = 100 };

struct source_stream {
    struct source_context *context;
    CURL *curl;
    curl_socket_t socket;
    char error[CURL_ERROR_SIZE];
};

struct source_stream *source_stream_open(struct source_context *context, const char *address,
                                         bool uses_tls) {
    /* With CONNECT_ONLY, the scheme only selects TLS; no HTTP is sent. */
    char url[SOURCE_TEXT_MAX];
    snprintf(url, sizeof url, "%s://%s", uses_tls ? "https" : "http", address);
    struct source_stream *s = mem_alloc(sizeof *s);
    s->context = context;
    s->curl = transport_new(context, url, s->error);
    if (s->curl != NULL) {
        curl_easy_setopt(s->curl, CURLOPT_CONNECT_ONLY, 1L);
        CURLcode code = curl_easy_perform(s->curl);
        if (code == CURLE_OK)
            code = curl_easy_getinfo(s->curl, CURLINFO_ACTIVESOCKET, &s->socket);
        if (code == CURLE_OK)
            return s;
        transport_fail(context, code, s->error);
    }
    source_stream_close(s);
    return NULL;
}

void source_stream_close(struct source_stream *s) {
    if (s == NULL)
        return;
    transport_free(s->curl);
    free(s);
}

int source_stream_socket(const struct source_stream *s) {
    return s->socket;
}

static bool poll_socket(const struct source_stream *s, short events, int64_t wait_ms) {
    struct pollfd fd = {.fd = s->socket, .events = events};
    return poll(&fd, 1, wait_ms < STOP_CHECK_MS ? (int)wait_ms : STOP_CHECK_MS) > 0 ||
           !source_is_stopping(s->context) || source_fail(s->context, "the source is stopping");
}

bool source_stream_read(struct source_stream *s, int wait_ms, struct buf *in) {
    const int64_t deadline = clock_awake_ms() + wait_ms;
    for (;;) {
        size_t n = 0;
        CURLcode code = curl_easy_recv(s->curl, buf_reserve(in, READ_BYTES), READ_BYTES, &n);
        in->n += n;
        if (code == CURLE_OK)
            return n > 0 || source_fail(s->context, "the broker closed the connection");
        if (code != CURLE_AGAIN)
            return transport_fail(s->context, code, s->error);
        int64_t left_ms = deadline - clock_awake_ms();
        if (left_ms <= 0)
            return true;
        if (!poll_socket(s, POLLIN, left_ms))
            return false;
    }
}

bool source_stream_write(struct source_stream *s, struct span bytes) {
    int64_t progress_at = clock_awake_ms();
    while (bytes.n > 0) {
        size_t n = 0;
        CURLcode code = curl_easy_send(s->curl, bytes.p, bytes.n, &n);
        bytes = span_of(bytes.p + n, bytes.n - n);
        if (code == CURLE_OK)
            progress_at = clock_awake_ms();
        else if (code != CURLE_AGAIN)
            return transport_fail(s->context, code, s->error);
        else if (clock_awake_ms() - progress_at > WRITE_TIMEOUT_MS)
            return source_fail(s->context, "the broker has stopped reading");
        else if (!poll_socket(s, POLLOUT, STOP_CHECK_MS))
            return false;
    }
    return true;
}
