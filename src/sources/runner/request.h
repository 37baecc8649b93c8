/* Single calls to a broker on behalf of an API request, each on its own thread. Loop thread. */
#pragma once

#include "model/triage.h"
#include "service/service.h"
#include "sources/inspection.h"

struct send_targets;
struct source_intake;
struct source_request;

/* Each takes ownership of the definition, and copies its other arguments. */
struct source_request *source_request_probe(struct service *s, struct source_definition *d);
/* The check before a send. */
struct source_request *source_request_plan(struct service *s, struct source_definition *d,
                                           const struct send_targets *targets);
/* Also takes ownership of the body, which `skip` points into. */
struct source_request *source_request_skip(struct service *s, struct source_definition *d,
                                           struct json *body, const struct skip_request *skip,
                                           const struct act *act);
/* Reads records without storing them. The connector must have peek(). */
struct source_request *source_request_peek(struct service *s, struct source_definition *d,
                                           const struct record_address *addresses, size_t count);

/* Valid until the request is released. */
struct source_reply {
    const char *error; /* NULL on success */
    bool is_refused;   /* by this server: outbound work is off, or there are too many requests */
    /* Comma-separated JSON objects. Topics of a probe: {name, live, records}; of a plan: {name, consumer, letters,
     * findings: [{code, message}]}. Notes: {code, message}; of a plan, the distinct findings of all topics. The codes are
     * broker (a warning) and broker_note; a finding has `blind: true` if no sample can pass. */
    struct span topics, notes;
    const char *experimental_dialect; /* of a letter that a probe examined, or NULL */
    struct span object;               /* of a skip */
    int64_t round_ms;               /* of a plan: the expected time from a send until its outcome */
    int64_t first_round_ms;         /* the same for the sample */
    struct return_time return_time; /* of a plan */
    const struct source_intake *records; /* of a peek */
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
