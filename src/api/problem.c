#include "api/problem.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

enum { DETAIL_SIZE = 400 };

/* -- errors of the engine -------------------------------------------------------------------- */

static struct problem problem(unsigned status, const char *title, const char *detail) {
    return (struct problem){.status = status, .title = title, .detail = detail};
}

/* One that may pass. */
static struct problem problem_for(unsigned seconds, const char *title, const char *detail) {
    return (struct problem){
        .status = 429, .retry_after_s = seconds, .title = title, .detail = detail};
}

static struct problem no_room(const char *title, const char *detail) {
    return problem(507, title, detail);
}

static struct problem describe(enum err e) {
    switch (e) {
    case ERR_INVALID:
        return problem(400, "invalid request", "a value is out of range or of the wrong form");
    case ERR_TOO_LARGE:
        return problem(413, "too large", "the request is too large for one transaction");
    case ERR_NO_QUEUE:
        return problem(404, "no such queue", "there is no queue of that name");
    case ERR_NO_MESSAGE:
        return problem(404, "no such message", "there is no message of that id in the queue");
    case ERR_NO_GROUP:
        return problem(404, "no such group", "there is no cause group of that key");
    case ERR_NO_JOB:
        return problem(404, "no such job", "there is no job of that id");
    case ERR_NO_VHOST:
        return problem(404, "no such vhost", "there is no vhost of that name");
    case ERR_NO_EXCHANGE:
        return problem(404, "no such exchange", "there is no exchange of that name");
    case ERR_NO_POLICY:
        return problem(404, "no such policy", "there is no policy of that name");
    case ERR_WRONG_STATE:
        return problem(409, "wrong state", "the message's state does not allow this operation");
    case ERR_STALE_LEASE:
        return problem(409, "stale lease", "the lease token is not the message's current one");
    case ERR_NOT_EMPTY:
        return problem(409, "queue not empty", "the queue has unfinished messages");
    case ERR_REDRIVE_LIMIT:
        return problem(409, "redrive limit", "redrive_limit is reached; force overrides it");
    case ERR_TARGET_CYCLE:
        return problem(409, "targets form a cycle", "dead letters would come back to this queue");
    case ERR_TARGET_REFUSED:
        return problem(409, "target refused", "the target's allow_from does not name this queue");
    case ERR_PUSH_QUEUE:
        return problem(409, "push queue", err_text(e));
    case ERR_EDITED:
        return problem(409, "edited", "an edited copy was already sent; force sends it anyway");
    case ERR_NO_HOME:
        return problem(409, "origin gone", "the source queue is detached, deleted or unknown");
    case ERR_IN_USE:
        return problem(409, "exchange in use", "the exchange has bindings");
    case ERR_REFUSED:
        return problem(409, "exchange is internal", "it does not accept publishes");
    case ERR_QUEUE_FULL:
        return problem_for(1, "queue full", "the queue is at its max_messages or max_bytes");
    case ERR_TOO_MANY_JOBS:
        return problem_for(5, "too many jobs", "the limit on active jobs is reached");
    case ERR_TOO_MANY_QUEUES:
        return no_room("too many queues", "the limit on queues is reached");
    case ERR_TOO_MANY_EXCHANGES:
        return no_room("too many exchanges", "the limit on exchanges is reached");
    case ERR_TOO_MANY_BINDINGS:
        return no_room("too many bindings", "the limit on bindings is reached");
    case ERR_TOO_MANY_KEYS:
        return problem(409, "too many parked keys", "unpark one, or pause the queue");
    case ERR_DISK_FULL:
        return no_room("disk full", "there is not enough disk space; nothing has changed");
    case ERR_MEMORY_FULL:
        return no_room("memory full", "memory-max is reached; retry later, and see nixie doctor");
    case ERR_OLD_NODE:
        return problem(409, "upgrade incomplete", err_text(e));
    case OK:
    case ERR_UNCACHED:
    case ERR_IO:
    case ERR_CORRUPT:
    case ERR_LOCKED:
    case ERR_VERSION:
        break;
    }
    return problem(500, "internal error", "the server could not complete the request");
}

struct problem problem_of(enum err e) {
    assert(e != OK);
    return describe(e);
}

void problem_write(struct problem p, struct json_writer *w) {
    json_begin(w, '{');
    json_name(w, "status");
    json_put_u64(w, p.status);
    json_name(w, "title");
    json_put_str(w, p.title);
    json_name(w, "detail");
    json_put_str(w, p.detail);
    json_end(w, '}');
}

/* -- as replies ------------------------------------------------------------------------------ */

static void begin_problem(struct reply *r, struct json_writer *w, unsigned status,
                          const char *title, const char *detail) {
    r->status = status;
    r->content_type = "application/problem+json";
    buf_clear(r->body);
    json_writer_init(w, r->body);
    json_begin(w, '{');
    json_name(w, "type");
    json_put_str(w, "about:blank");
    json_name(w, "title");
    json_put_str(w, title);
    json_name(w, "status");
    json_put_u64(w, status);
    json_name(w, "detail");
    json_put_str(w, detail);
}

void reply_problem(struct reply *r, unsigned status, const char *title, const char *format, ...) {
    char detail[DETAIL_SIZE];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(detail, sizeof detail, format, args);
    va_end(args);
    assert(n >= 0);
    /* Cut without leaving half a character. */
    detail[span_cut_utf8(span_str(detail), sizeof detail - 4).n] = '\0';

    struct json_writer w;
    begin_problem(r, &w, status, title, detail);
    json_end(&w, '}');
}

void reply_error(struct reply *r, enum err e) {
    struct problem p = problem_of(e);
    reply_problem(r, p.status, p.title, "%s", p.detail);
    r->retry_after_s = p.retry_after_s;
}

void reply_fields(struct reply *r, const struct field_errors *errors) {
    assert(errors->count > 0);
    struct json_writer w;
    begin_problem(r, &w, 422, "invalid fields",
                  errors->count == 1 ? "a field is invalid" : "some fields are invalid");
    json_name(&w, "errors");
    json_begin(&w, '[');
    for (unsigned i = 0; i < errors->count; i++) {
        json_begin(&w, '{');
        json_name(&w, "field");
        json_put_str(&w, errors->items[i].field);
        json_name(&w, "code");
        json_put_str(&w, errors->items[i].code);
        json_name(&w, "message");
        json_put_str(&w, errors->items[i].message);
        if (errors->items[i].has_position) {
            json_name(&w, "position");
            json_put_u64(&w, errors->items[i].position);
            json_name(&w, "length");
            json_put_u64(&w, errors->items[i].length);
        }
        json_end(&w, '}');
    }
    json_end(&w, ']');
    json_end(&w, '}');
}
