#include "http/request.h"

#include "base/encoding.h"
#include "base/limits.h"
#include "base/mem.h"

#include <assert.h>
#include <inttypes.h>
#include <llhttp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* A part of the input by offset. */
struct piece {
    bool is_given;
    size_t at, n;
};

enum wanted {
    WANTED_ACCEPT, /* may stand more than once: only what it is asked for is kept */
    WANTED_AUTHORIZATION,
    WANTED_EXPECT,
    WANTED_FETCH_MODE,
    WANTED_FETCH_SITE,
    WANTED_HOST,
    WANTED_ORIGIN,
    WANTED_TRANSFER_ENCODING,
    WANTED_BY_USER, /* and what follows: as in struct request_wants */
    WANTED_COUNT = WANTED_BY_USER + REQUEST_HEADERS, /* a header nobody asked for */
};
static_assert(WANTED_COUNT <= 16, "a bit for each in of_length");
enum { WANTED_LETTERS_MAX = 31 }; /* of a name */

static const char *const wanted_names[WANTED_BY_USER] = {
    [WANTED_ACCEPT] = "Accept",
    [WANTED_AUTHORIZATION] = "Authorization",
    [WANTED_EXPECT] = "Expect",
    [WANTED_FETCH_MODE] = "Sec-Fetch-Mode",
    [WANTED_FETCH_SITE] = "Sec-Fetch-Site",
    [WANTED_HOST] = "Host",
    [WANTED_ORIGIN] = "Origin",
    [WANTED_TRANSFER_ENCODING] = "Transfer-Encoding",
};

struct request_parser {
    llhttp_t llhttp;
    size_t body_bytes_max;
    const struct request_wants *wants;
    /* For each number of letters, whose names have so many: a bit (1 << enum wanted) each. */
    uint16_t of_length[WANTED_LETTERS_MAX + 1];

    const uint8_t *base; /* the input of the call that is running */
    size_t fed;          /* how much of it llhttp has seen */
    bool is_head_whole, is_head_said, is_whole, is_chunked;
    struct request_failure failure; /* status 0: none */

    struct piece url, name, value, body;
    struct piece headers[WANTED_COUNT];
    uint64_t name_bits; /* of all headers; name_bit */
    enum wanted current;
    struct buf chunks;

    enum method method;
    bool is_http_1_0, keep_alive, has_length, is_accepted;
    char size_error[128]; /* the detail of a 413 */
};

size_t request_bytes_max(size_t body_bytes_max) {
    return LIMIT_HEAD + body_bytes_max + body_bytes_max / 8 + 1024;
}

/* -- what llhttp calls ----------------------------------------------------------------------- */

static int fail(struct request_parser *p, unsigned status, const char *detail) {
    p->failure = (struct request_failure){.status = status, .detail = detail};
    return HPE_USER;
}

/* Of a chunked body, only the size so far is known. */
static int fail_too_large(struct request_parser *p, uint64_t bytes) {
    (void)snprintf(p->size_error, sizeof p->size_error,
                   "the body is over the limit of %zu bytes (body-max): it has %s%" PRIu64,
                   p->body_bytes_max, p->is_chunked ? "at least " : "", bytes);
    return fail(p, 413, p->size_error);
}

/* Appends what llhttp found to a piece; false when it does not follow directly (a folded header
 * line). */
static bool piece_extend(struct request_parser *p, struct piece *piece, const char *at, size_t n) {
    size_t offset = (size_t)((const uint8_t *)at - p->base);
    if (!piece->is_given)
        *piece = (struct piece){.is_given = true, .at = offset};
    else if (piece->at + piece->n != offset)
        return false;
    piece->n += n;
    return true;
}

static int on_url(llhttp_t *llhttp, const char *at, size_t n) {
    struct request_parser *p = llhttp->data;
    bool follows = piece_extend(p, &p->url, at, n);
    assert(follows);
    return 0;
}

static int on_header_field(llhttp_t *llhttp, const char *at, size_t n) {
    struct request_parser *p = llhttp->data;
    if (!p->is_head_whole && !piece_extend(p, &p->name, at, n))
        return fail(p, 400, "a header name is invalid");
    return 0;
}

/* The first letter rules out nearly every name that a header is compared with. */
static bool is_word(struct span value, const char *word) {
    return value.n > 0 && (value.p[0] | 0x20) == (word[0] | 0x20) && value.n == strlen(word) &&
           strncasecmp((const char *)value.p, word, value.n) == 0;
}

static const char *wanted_name(const struct request_parser *p, enum wanted w) {
    return w < WANTED_BY_USER ? wanted_names[w] : p->wants->headers[w - WANTED_BY_USER];
}

static enum wanted wanted_find(const struct request_parser *p, struct span name) {
    unsigned left = name.n <= WANTED_LETTERS_MAX ? p->of_length[name.n] : 0;
    for (; left != 0; left &= left - 1) {
        enum wanted w = (enum wanted)__builtin_ctz(left);
        if (is_word(name, wanted_name(p, w)))
            return w;
    }
    return WANTED_COUNT;
}

/* A case-insensitive hash of a header name that is not empty. */
static uint64_t name_bit(struct span name) {
    return UINT64_C(1) << (name.n + 5 * (size_t)(name.p[name.n - 1] | 0x20)) % 64;
}

/* llhttp may be built to let blanks in names pass. */
static int on_header_field_complete(llhttp_t *llhttp) {
    struct request_parser *p = llhttp->data;
    if (p->is_head_whole)
        return 0; /* a trailer */
    struct span name = span_of(p->base + p->name.at, p->name.n);
    p->name = p->value = (struct piece){0};
    if (name.n == 0 || memchr(name.p, ' ', name.n) != NULL)
        return fail(p, 400, "a header name is invalid");
    p->name_bits |= name_bit(name);
    p->current = wanted_find(p, name);
    if (p->current != WANTED_COUNT && p->current != WANTED_ACCEPT &&
        p->headers[p->current].is_given)
        return fail(p, 400, "a single-value header is given twice");
    return 0;
}

static int on_header_value(llhttp_t *llhttp, const char *at, size_t n) {
    struct request_parser *p = llhttp->data;
    if (!p->is_head_whole && !piece_extend(p, &p->value, at, n))
        return fail(p, 400, "a header value spans several lines");
    return 0;
}

/* True when a list of media types holds this one. */
static bool has_media_type(struct span list, const char *type) {
    size_t n = strlen(type);
    while (list.n > 0) {
        while (list.n > 0 && strchr(", \t", *list.p) != NULL)
            list = span_of(list.p + 1, list.n - 1);
        const uint8_t *comma = list.n > 0 ? memchr(list.p, ',', list.n) : NULL;
        size_t item_n = comma == NULL ? list.n : (size_t)(comma - list.p);
        if (item_n >= n && strncasecmp((const char *)list.p, type, n) == 0 &&
            (item_n == n || strchr("; \t", list.p[n]) != NULL))
            return true;
        list = span_of(list.p + item_n, list.n - item_n);
    }
    return false;
}

static int on_header_value_complete(llhttp_t *llhttp) {
    struct request_parser *p = llhttp->data;
    if (p->is_head_whole)
        return 0;
    if (p->current == WANTED_ACCEPT && p->wants->media_type != NULL) {
        struct span value = span_of(p->base + p->value.at, p->value.n);
        p->is_accepted = p->is_accepted || has_media_type(value, p->wants->media_type);
    } else if (p->current != WANTED_COUNT) {
        p->headers[p->current] = p->value;
        p->headers[p->current].is_given = true;
    }
    return 0;
}

static enum method method_of(uint8_t llhttp_method) {
    switch (llhttp_method) {
    case HTTP_GET:
        return METHOD_GET;
    case HTTP_HEAD:
        return METHOD_HEAD;
    case HTTP_POST:
        return METHOD_POST;
    case HTTP_PUT:
        return METHOD_PUT;
    case HTTP_DELETE:
        return METHOD_DELETE;
    case HTTP_PATCH:
        return METHOD_PATCH;
    default:
        return METHOD_OTHER;
    }
}

/* The value of a header without blanks around it; {NULL, 0} when it was not given. */
static struct span header_value(const struct request_parser *p, enum wanted which) {
    const struct piece *piece = &p->headers[which];
    if (!piece->is_given)
        return span_of(NULL, 0);
    struct span value = span_of(p->base + piece->at, piece->n);
    while (value.n > 0 && (value.p[value.n - 1] == ' ' || value.p[value.n - 1] == '\t'))
        value.n--;
    return value;
}

/* Takes scheme and authority off an absolute form, and the query off the path; false when it is no
 * form we serve. */
static bool split_url(struct span url, struct request *ret) {
    assert(url.p != NULL);
    if (memchr(url.p, '#', url.n) != NULL)
        return false;
    static const char *const schemes[] = {"http://", "https://"};
    for (size_t i = 0; i < 2; i++) {
        size_t n = strlen(schemes[i]);
        if (url.n < n || strncasecmp((const char *)url.p, schemes[i], n) != 0)
            continue;
        url = span_of(url.p + n, url.n - n);
        const uint8_t *host = url.p;
        while (url.n > 0 && *url.p != '/' && *url.p != '?')
            url = span_of(url.p + 1, url.n - 1);
        if (ret->host.p != NULL) /* one has to be given all the same */
            ret->host = span_of(host, (size_t)(url.p - host));
        break;
    }

    const uint8_t *mark = url.n > 0 ? memchr(url.p, '?', url.n) : NULL;
    size_t path_bytes = mark == NULL ? url.n : (size_t)(mark - url.p);
    ret->query = mark == NULL ? span_of(NULL, 0) : span_of(mark + 1, url.n - path_bytes - 1);
    if (path_bytes == 0) {
        ret->path = span_str("/");
        return true;
    }
    ret->path = span_of(url.p, path_bytes);
    return *url.p == '/' || span_equal_str(ret->path, "*");
}

static int on_headers_complete(llhttp_t *llhttp) {
    struct request_parser *p = llhttp->data;
    p->is_head_whole = true;

    if (llhttp->http_major != 1)
        return fail(p, 400, "only HTTP/1.0 and HTTP/1.1 are supported");
    if (llhttp->method == HTTP_CONNECT)
        return fail(p, 400, "proxy requests are not supported");
    struct request target = {0};
    if (!split_url(span_of(p->base + p->url.at, p->url.n), &target))
        return fail(p, 400, "the request's target is not a path");
    struct span coding = header_value(p, WANTED_TRANSFER_ENCODING);
    if (coding.p != NULL && !is_word(coding, "chunked"))
        return fail(p, 400, "only the chunked transfer coding is supported");
    bool has_content_length = (llhttp->flags & F_CONTENT_LENGTH) != 0;
    if (has_content_length && llhttp->content_length > p->body_bytes_max)
        return fail_too_large(p, llhttp->content_length);

    p->is_chunked = (llhttp->flags & F_CHUNKED) != 0;
    p->has_length = has_content_length || p->is_chunked;
    p->method = method_of(llhttp->method);
    p->is_http_1_0 = llhttp->http_minor == 0;
    p->keep_alive = llhttp_should_keep_alive(llhttp) != 0;
    llhttp->upgrade = 0; /* an offer to speak something else is not taken up */
    return 0;
}

static int on_body(llhttp_t *llhttp, const char *at, size_t n) {
    struct request_parser *p = llhttp->data;
    if (!p->is_chunked) {
        bool follows = piece_extend(p, &p->body, at, n);
        assert(follows);
        return 0;
    }
    if (n > p->body_bytes_max - p->chunks.n)
        return fail_too_large(p, p->chunks.n + n);
    buf_add(&p->chunks, at, n);
    return 0;
}

static int on_message_complete(llhttp_t *llhttp) {
    struct request_parser *p = llhttp->data;
    p->is_whole = true;
    return HPE_PAUSED; /* what follows is the next request's */
}

static const llhttp_settings_t settings = {
    .on_url = on_url,
    .on_header_field = on_header_field,
    .on_header_field_complete = on_header_field_complete,
    .on_header_value = on_header_value,
    .on_header_value_complete = on_header_value_complete,
    .on_headers_complete = on_headers_complete,
    .on_body = on_body,
    .on_message_complete = on_message_complete,
};

/* -- the parser ------------------------------------------------------------------------------ */

struct request_parser *request_parser_new(size_t body_bytes_max,
                                          const struct request_wants *wants) {
    struct request_parser *p = mem_alloc(sizeof *p);
    p->body_bytes_max = body_bytes_max;
    p->wants = wants;
    const char *name;
    for (enum wanted w = 0; w < WANTED_COUNT && (name = wanted_name(p, w)) != NULL; w++) {
        assert(strlen(name) <= WANTED_LETTERS_MAX);
        p->of_length[strlen(name)] |= (uint16_t)(1U << w);
    }
    buf_init(&p->chunks, body_bytes_max);
    llhttp_init(&p->llhttp, HTTP_REQUEST, &settings);
    p->llhttp.data = p;
    p->current = WANTED_COUNT;
    return p;
}

void request_parser_free(struct request_parser *p) {
    if (p == NULL)
        return;
    buf_release(&p->chunks);
    free(p);
}

void request_parser_reset(struct request_parser *p) {
    llhttp_reset(&p->llhttp);
    buf_release(&p->chunks);
    p->fed = 0;
    p->name_bits = 0;
    p->is_head_whole = p->is_head_said = p->is_whole = p->is_chunked = p->is_accepted = false;
    p->url = p->name = p->value = p->body = (struct piece){0};
    memset(p->headers, 0, sizeof p->headers);
    p->current = WANTED_COUNT;
}

size_t request_parser_memory(const struct request_parser *p) {
    /* llhttp counts content_length down as the body arrives. */
    return p->fed + (p->is_chunked ? p->chunks.n : (size_t)p->llhttp.content_length);
}

/* Gives llhttp what it has not seen, the head by itself so that its limit holds whatever follows.
 */
static void feed(struct request_parser *p, struct span in) {
    p->base = in.p;
    while (p->failure.status == 0 && !p->is_whole && p->fed < in.n) {
        size_t n = in.n - p->fed;
        if (!p->is_head_whole && n > LIMIT_HEAD - p->fed)
            n = LIMIT_HEAD - p->fed;

        const char *from = (const char *)in.p + p->fed;
        llhttp_errno_t result = llhttp_execute(&p->llhttp, from, n);
        if (p->is_whole) {
            p->fed += (size_t)(llhttp_get_error_pos(&p->llhttp) - from);
        } else if (result == HPE_OK) {
            p->fed += n;
        } else if (p->failure.status == 0) {
            const char *reason = llhttp_get_error_reason(&p->llhttp);
            fail(p, 400, reason != NULL && *reason != '\0' ? reason : "this is not HTTP/1.1");
        }

        if (p->failure.status == 0 && !p->is_head_whole && p->fed == LIMIT_HEAD) {
            if (p->url.n > LIMIT_HEAD / 2)
                fail(p, 414, "the path is over the limit");
            else
                fail(p, 431, "request line and headers are over the limit");
        }
    }
    if (p->failure.status == 0 && !p->is_whole && p->fed >= request_bytes_max(p->body_bytes_max))
        fail(p, 413, "the body with the framing of its chunks is over the limit (body-max)");
}

static void fill(const struct request_parser *p, struct request *ret) {
    *ret = (struct request){
        .method = p->method,
        .is_http_1_0 = p->is_http_1_0,
        .keep_alive = p->keep_alive,
        .has_length = p->has_length,
        .is_chunked = p->is_chunked,
        .is_accepted = p->is_accepted,
        .absent_names = ~p->name_bits,
        .authorization = header_value(p, WANTED_AUTHORIZATION),
        .host = header_value(p, WANTED_HOST),
        .origin = header_value(p, WANTED_ORIGIN),
        .fetch_site = header_value(p, WANTED_FETCH_SITE),
        .fetch_mode = header_value(p, WANTED_FETCH_MODE),
    };
    for (int i = 0; i < REQUEST_HEADERS && p->wants->headers[i] != NULL; i++)
        ret->headers[i] = header_value(p, (enum wanted)(WANTED_BY_USER + i));
    struct span expect = header_value(p, WANTED_EXPECT);
    ret->expects_continue = !p->is_http_1_0 && expect.p != NULL && is_word(expect, "100-continue");
    bool is_path = split_url(span_of(p->base + p->url.at, p->url.n), ret);
    assert(is_path); /* on_headers_complete looked */
}

enum parsed request_parse(struct request_parser *p, struct span in, struct request *ret_request,
                          struct request_failure *ret_failure) {
    feed(p, in);
    if (p->failure.status != 0) {
        *ret_failure = p->failure;
        return PARSED_FAILED;
    }
    if (!p->is_head_whole || (p->is_head_said && !p->is_whole))
        return PARSED_MORE;

    struct request request;
    fill(p, &request);
    request.head = span_of(in.p, p->fed); /* an empty line ends it, whatever follows */
    p->is_head_said = true;
    if (p->is_whole) {
        request.body = p->is_chunked ? buf_span(&p->chunks) : span_of(in.p + p->body.at, p->body.n);
        request.bytes = p->fed;
    }
    *ret_request = request;
    return p->is_whole ? PARSED_WHOLE : PARSED_HEAD;
}

/* -- headers that only some requests are asked for ------------------------------------------------ */

/* Cuts a line off, with its end. */
static struct span next_line(struct span *rest) {
    const uint8_t *end = rest->n > 0 ? memchr(rest->p, '\n', rest->n) : NULL;
    size_t n = end == NULL ? rest->n : (size_t)(end - rest->p) + 1;
    struct span line = span_of(rest->p, n);
    *rest = span_of(rest->p + n, rest->n - n);
    return end == NULL ? line : span_of(line.p, n - 1);
}

struct span request_headers(const struct request *r) {
    struct span rest = r->head;
    (void)next_line(&rest); /* the request line */
    return rest;
}

bool request_next_named(struct span *rest, struct span name, struct span *ret_value) {
    struct span line;
    while ((line = next_line(rest)).n > 1) { /* the empty one has a \r */
        if (line.n > name.n && line.p[name.n] == ':' && memchr(line.p, ':', name.n) == NULL &&
            strncasecmp((const char *)line.p, (const char *)name.p, name.n) == 0) {
            *ret_value = encoding_trim(span_of(line.p + name.n + 1, line.n - name.n - 1));
            return true;
        }
    }
    return false;
}

struct span request_header(const struct request *r, const char *name) {
    struct span wanted = span_of(name, strlen(name)), value = span_of(NULL, 0);
    if ((r->absent_names & name_bit(wanted)) != 0)
        return value;
    struct span rest = request_headers(r);
    (void)request_next_named(&rest, wanted, &value);
    return value;
}

struct span bearer_token(const struct request *r) {
    static const char scheme[] = "Bearer ";
    const size_t n = sizeof scheme - 1;
    struct span given = r->authorization;
    if (given.n < n || strncasecmp((const char *)given.p, scheme, n) != 0)
        return span_of(NULL, 0);
    given = span_of(given.p + n, given.n - n);
    while (given.n > 0 && *given.p == ' ')
        given = span_of(given.p + 1, given.n - 1);
    return given;
}
