/* Reads an HTTP response into a webhook result. It performs no I/O. Any thread. */
#pragma once

#include "outbound/proxy.h"
#include "outbound/webhook_client.h"

#include <llhttp.h>

struct response_reader {
    llhttp_t parser; /* first */
    struct webhook_result *result;
    size_t bytes;
    char name[16], value[160]; /* of the current header; truncated */
    struct proxy_evidence evidence;
    bool answers_connect; /* set by the owner; the response then ends with its head */
    bool is_complete;
};

enum response_state {
    RESPONSE_INCOMPLETE,
    RESPONSE_COMPLETE, /* and the connection can be reused */
    RESPONSE_LAST,     /* complete, invalid or over 64 KiB: the connection must be closed */
};

void response_reader_init(struct response_reader *r, struct webhook_result *result);
/* The result has its status as soon as the final status line is read. */
enum response_state response_reader_feed(struct response_reader *r, struct span bytes);
