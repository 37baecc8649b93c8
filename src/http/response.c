#include "http/response.h"
#include "http/stream.h"

#include "base/clock.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { MS_PER_DAY = 86400000 };

void reply_init(struct reply *r, struct buf *body) {
    *r = (struct reply){.status = 200, .content_type = "application/json", .body = body};
    buf_clear(body);
}

void reply_header_text(struct reply *r, const char *name, const char *value) {
    const char *const parts[] = {"\r\n", name, ": ", value};
    size_t at = strlen(r->headers);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        size_t n = strlen(parts[i]);
        assert(n < sizeof r->headers - at);
        memcpy(r->headers + at, parts[i], n + 1);
        at += n;
    }
}

void reply_header(struct reply *r, const char *name, const char *format, ...) {
    char value[REPLY_HEADERS_BYTES];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(value, sizeof value, format, args);
    va_end(args);
    assert(n >= 0 && (size_t)n < sizeof value);
    reply_header_text(r, name, value);
}

/* -- the head -------------------------------------------------------------------------------- */

static const char *phrase_of(unsigned status) {
    switch (status) {
    case 200:
        return "200 OK";
    case 201:
        return "201 Created";
    case 202:
        return "202 Accepted";
    case 204:
        return "204 No Content";
    case 400:
        return "400 Bad Request";
    case 401:
        return "401 Unauthorized";
    case 403:
        return "403 Forbidden";
    case 404:
        return "404 Not Found";
    case 405:
        return "405 Method Not Allowed";
    case 408:
        return "408 Request Timeout";
    case 409:
        return "409 Conflict";
    case 411:
        return "411 Length Required";
    case 412:
        return "412 Precondition Failed";
    case 413:
        return "413 Content Too Large";
    case 414:
        return "414 URI Too Long";
    case 415:
        return "415 Unsupported Media Type";
    case 422:
        return "422 Unprocessable Content";
    case 424:
        return "424 Failed Dependency";
    case 429:
        return "429 Too Many Requests";
    case 431:
        return "431 Request Header Fields Too Large";
    case 500:
        return "500 Internal Server Error";
    case 501:
        return "501 Not Implemented";
    case 503:
        return "503 Service Unavailable";
    case 504:
        return "504 Gateway Timeout";
    case 507:
        return "507 Insufficient Storage";
    default:
        assert(false && "a status without a phrase");
        return "500 Internal Server Error";
    }
}

/* "Mon, 01 Jun 2026 00:00:00 GMT" */
static void date_update(struct date_text *date, int64_t now) {
    static const char days[] = "ThuFriSatSunMonTueWed"; /* the epoch began on a Thursday */
    static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    if (date->second == now / 1000 && date->text[0] != '\0')
        return;
    date->second = now / 1000;

    char t[TIME_TEXT_SIZE]; /* YYYY-MM-DD HH:MM:SS */
    time_format(now, t);
    unsigned month = (unsigned)(t[5] - '0') * 10 + (unsigned)(t[6] - '0') - 1;
    snprintf(date->text, sizeof date->text, "%.3s, %.2s %.3s %.4s %.8s GMT",
             days + now / MS_PER_DAY % 7 * 3, t + 8, months + month * 3, t, t + 11);
}

const char *method_name(enum method m) {
    static const char *const names[] = {
        [METHOD_GET] = "GET", [METHOD_HEAD] = "HEAD",     [METHOD_POST] = "POST",
        [METHOD_PUT] = "PUT", [METHOD_DELETE] = "DELETE", [METHOD_PATCH] = "PATCH",
        [METHOD_OTHER] = "?",
    };
    return names[m];
}

static void write_allow(unsigned allowed, struct buf *out) {
    buf_add_str(out, "\r\nAllow: ");
    bool is_first = true;
    for (unsigned i = 0; i < METHOD_OTHER; i++) {
        if ((allowed & 1U << i) == 0)
            continue;
        if (!is_first)
            buf_add_str(out, ", ");
        is_first = false;
        buf_add_str(out, method_name((enum method)i));
    }
}

static void write_rare_headers(const struct reply *r, struct buf *out) {
    if (r->retry_after_s != 0) {
        buf_add_str(out, "\r\nRetry-After: ");
        buf_add_u64(out, r->retry_after_s);
    }
    if (r->allowed != 0)
        write_allow(r->allowed, out);
    if (r->is_challenge)
        buf_add_str(out, "\r\nWWW-Authenticate: Bearer");
    buf_add_str(out, r->headers);
    if (r->lines != NULL)
        buf_add_str(out, r->lines);
}

static void write_length(const struct reply *r, const struct reply_options *options,
                         struct buf *out) {
    if (r->stream == NULL) {
        buf_add_str(out, "\r\nContent-Length: ");
        buf_add_u64(out, r->body->n);
    } else if (!options->is_http_1_0) {
        buf_add_str(out, "\r\nTransfer-Encoding: chunked");
    }
}

void reply_write(const struct reply *r, const struct reply_options *options, struct date_text *date,
                 struct buf *out) {
    bool has_body = r->status != 204 && !options->is_head && !options->body_follows;
    date_update(date, options->now);
    buf_reserve(out, 256 + (has_body ? r->body->n : 0));
    buf_add_str(out, "HTTP/1.1 ");
    buf_add_str(out, phrase_of(r->status));
    buf_add_str(out, "\r\nDate: ");
    buf_add_str(out, date->text);
    if (r->status != 204) {
        buf_add_str(out, "\r\nContent-Type: ");
        buf_add_str(out, r->content_type);
        write_length(r, options, out);
    }
    write_rare_headers(r, out);
    if (!options->keeps_alive)
        buf_add_str(out, "\r\nConnection: close");
    else if (options->is_http_1_0)
        buf_add_str(out, "\r\nConnection: keep-alive");
    buf_add(out, "\r\n\r\n", 4);
    if (has_body && r->stream != NULL)
        stream_add_piece(out, buf_span(r->body), !options->is_http_1_0);
    else if (has_body)
        buf_add_span(out, buf_span(r->body));
}
