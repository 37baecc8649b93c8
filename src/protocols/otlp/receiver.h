/* Processes export requests in order of arrival: each is decoded on the background thread, and then applied in bounded
 * steps. Only one is inflated at a time, so the others take no more memory than their bodies. Loop thread. */
#pragma once

#include "http/server.h"
#include "protocols/otlp/matcher.h"
#include "service/principal.h"

struct otlp_receiver {
    struct service *service;
    struct otlp_matcher matcher;
    TAILQ_HEAD(otlp_uploads, otlp_upload) waiting;
    struct otlp_upload *current; /* or NULL */
    uint64_t spans, consumer_spans, log_records, refused_requests, denied_errors;
};

/* Embedded in the sender of a request. */
struct otlp_caller {
    struct principal principal;
    /* Called from the loop. `text` explains an error. */
    void (*done)(struct otlp_caller *c, enum err result, const char *text);
    struct otlp_upload *upload; /* in progress, or NULL */
};

/* Call from the HTTP handler of `r`, whose body is `request->body`. */
void otlp_receive(struct otlp_receiver *receiver, struct otlp_caller *caller, struct connection *k,
                  const struct request *r, const struct otlp_request *request);
/* Abandons the caller's request, if it has one. */
void otlp_cancel(struct otlp_caller *caller);

/* http.c: adds the routes to the HTTP server. */
void otlp_register(struct otlp_receiver *receiver);
