/* Single calls to a broker on behalf of an API request, each on its own thread. Loop thread. */
#pragma once

#include "model/triage.h"
#include "service/service.h"
#include "sources/definition.h"

struct source_request;

/* Each takes ownership of the definition, and copies its other arguments. */
struct source_request *source_request_probe(struct service *s, struct source_definition *d);
struct source_request *source_request_plan(struct service *s, struct source_definition *d,
                                           const struct source_origin *targets, size_t count);
/* Also takes ownership of the body, which `skip` points into. */
struct source_request *source_request_skip(struct service *s, struct source_definition *d,
                                           struct json *body, const struct skip_request *skip,
                                           const struct act *act);

/* Valid until the request is released. */
struct source_reply {
    const char *error; /* NULL on success */
    bool is_refused;   /* by this server: outbound work is off, or there are too many requests */
    /* Comma-separated JSON objects: {name, live, records} and {code, message}. */
    struct span topics, notes;
    struct span object; /* of a skip */
};

/* False while the call is running and within its time limit. */
bool source_request_poll(struct source_request *r, struct source_reply *ret);
/* Interrupts the call if it is running. Accepts NULL. */
void source_request_release(struct source_request *r);

/* -- for sources.c ----------------------------------------------------------------------------- */

struct source_requests {
    struct source_request *first;
    size_t running;
};
struct source_requests *sources_requests(struct sources *all);

void source_requests_turn(struct source_requests *list);
void source_requests_release(struct source_requests *list); /* blocks; all were released before */
