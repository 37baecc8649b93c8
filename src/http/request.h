/* HTTP/1.x requests out of bytes. The grammar is llhttp's; this module finds the parts we want and
 * holds the limits.
 *
 * It is a function over a growing input: the same request's bytes from its first one on, more of
 * them with each call, until it says whole or failed. It keeps offsets, no pointers, so the input
 * may lie elsewhere at each call, and it copies nothing but the pieces of a chunked body. It writes
 * no reply and knows no route. One connection's thread. */
#pragma once

#include "base/bytes.h"

#include <stdbool.h>
#include <stddef.h>

enum method {
    METHOD_GET,
    METHOD_HEAD,
    METHOD_POST,
    METHOD_PUT,
    METHOD_DELETE,
    METHOD_PATCH,
    METHOD_OTHER
};

/* As it is written; "?" for METHOD_OTHER. */
const char *method_name(enum method m);

#define REQUEST_HEADERS 8

/* What its user wants to know of a request's head, beside what every server needs. */
struct request_wants {
    const char *headers[REQUEST_HEADERS]; /* their names; each may stand once. NULL ends them */
    const char *media_type;               /* is it in Accept? NULL: nobody asks */
};

/* Spans point into the input of the call that gave the request (a chunked body: into the parser),
 * until the next call. */
struct request {
    enum method method;
    bool is_http_1_0;
    bool keep_alive;       /* the client wants the connection to stay */
    bool expects_continue; /* the body comes when asked for (never with HTTP/1.0) */
    bool has_length;       /* Content-Length or chunks were given */
    bool is_chunked;
    bool is_accepted;  /* Accept names the media type that was asked about */
    struct span path;  /* as sent, percent-encoded; begins with '/' or is "*" */
    struct span query; /* as sent, without '?'; empty when there is none */
    /* header values; p is NULL when not given */
    struct span headers[REQUEST_HEADERS]; /* as request_wants names them */
    struct span authorization;
    struct span host, origin, fetch_site, fetch_mode; /* of a target in absolute form: its host */
    struct span head;      /* as sent, from its first byte on: request_headers */
    uint64_t absent_names; /* a Bloom filter, inverted: request_header need not search for these */
    struct span body;
    size_t bytes; /* what the whole request took of the input */
};

enum parsed {
    PARSED_MORE, /* not whole yet */
    /* said once, when the head is whole and the body is not: everything but body and bytes is given
     */
    PARSED_HEAD,
    PARSED_WHOLE,  /* reset the parser before the next request */
    PARSED_FAILED, /* nothing more can be read on this connection */
};

struct request_failure {
    unsigned status;    /* 400 413 414 431 */
    const char *detail; /* static, or valid until the parser is reset */
};

/* The header lines, for request_next_named. */
struct span request_headers(const struct request *r);
/* Finds the next header of that name, ignoring case, and advances `rest` past it. The value is trimmed. */
bool request_next_named(struct span *rest, struct span name, struct span *ret_value);
/* The first header of that name; p is NULL when there is none. */
struct span request_header(const struct request *r, const char *name);
/* The token in the Authorization header; empty if there is none. */
struct span bearer_token(const struct request *r);

struct request_parser;

/* `wants` outlives it. */
struct request_parser *request_parser_new(size_t body_bytes_max, const struct request_wants *wants);
void request_parser_free(struct request_parser *p); /* NULL is fine */
void request_parser_reset(struct request_parser *p);

/* `in` begins with the request's first byte. *ret_request is set for HEAD and WHOLE, *ret_failure
 * for FAILED. */
enum parsed request_parse(struct request_parser *p, struct span in, struct request *ret_request,
                          struct request_failure *ret_failure);

/* The memory needed to receive the request whose head was parsed. The size of a chunked body is unknown:
 * the result covers the input so far and its decoded copy, and grows. */
size_t request_parser_memory(const struct request_parser *p);

/* The most input a request can take: head, body, and the framing of its chunks. */
size_t request_bytes_max(size_t body_bytes_max);
