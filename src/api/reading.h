/* A request with a large body: it is read on another thread, so that nobody waits for it, and then
 * answered like any other. Loop thread. */
#pragma once

#include "api/front.h"
#include "net/time_share.h"

struct reading {
    struct loop_aside aside; /* first: see reading.c */
    void (*done)(struct reading *r);
    struct later later;
    struct loop_timer retry;
    struct time_account time; /* charged for `done` */
    struct api *api;
    struct connection *connection; /* NULL when it is gone */
    struct kept_request kept;

    /* What the thread makes of the body. */
    bool is_too_much;  /* too many values: not read */
    struct json *json; /* NULL: it is malformed */
    struct json_error error;
    bool is_enqueue; /* then it has gone on, with: */
    struct enqueue_limits limits;
    struct enqueue_body enqueue;
    enum body_verdict verdict;
    struct field_errors errors;

    struct settle_batch *settle; /* owned; NULL until a settle request has begun */
};

/* Keeps the request that is being handled; false when it cannot be kept. `done` is called when the body was
 * read: also when the connection is gone by then. */
bool reading_begin(struct api *api, struct connection *k, const struct request *request,
                   void (*done)(struct reading *r));
/* `done` is called once more, in another turn. If the connection closes first, `r` is freed instead. */
void reading_come_again(struct reading *r);
/* True if `done` has used its time slice. The call must then come again, which it does with its next slice. */
bool reading_yield(struct reading *r);
void reading_free(struct reading *r);

/* Parses a request's body. Broken characters in a failure report are replaced, because refusing the report
 * would lose it. Any thread. */
struct json *reading_parse(const struct request *request, struct json_error *ret_error);
