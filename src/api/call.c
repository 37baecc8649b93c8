/* One request on its way to its handler: what is the same for all of them. */
#include "api/access.h"
#include "api/front.h"
#include "api/management/management.h"
#include "api/messages/presence.h"
#include "api/parameters.h"
#include "api/reading.h"
#include "api/route.h"
#include "engine/upkeep.h"
#include "history/history.h"
#include "service/consumers/presence.h"

#include "base/clock.h"
#include "engine/health.h"
#include "engine/prefetch.h"
#include "engine/topology.h"
#include "net/refusals.h"

#include <string.h>

enum {
    TICKS_MAX = 10000, /* of a test clock's jump: each moves many messages */
    RETRY_AFTER_S = 1,
};

struct engine *call_engine(struct call *c) {
    c->is_stateful = true;
    return c->service->engine;
}

/* A large body was parsed on another thread, and is kept for all repetitions of its request. */
static const struct json *parse_body(struct call *c, struct json_error *ret_error) {
    if (c->reading != NULL) {
        *ret_error = c->reading->error;
        return c->reading->json;
    }
    if (c->json == NULL)
        c->json = reading_parse(c->request, ret_error);
    return c->json;
}

bool call_body(struct call *c, bool is_required, const struct json **ret_json) {
    struct span body = c->request->body;
    if (body.n == 0 && is_required && !c->request->has_length) {
        reply_problem(&c->reply, 411, "length required",
                      "this needs a body with a Content-Length or in chunks");
        c->reply.closes = true; /* if a body follows all the same, it is no request */
        return false;
    }
    if (body.n == 0 && !is_required) {
        *ret_json = NULL;
        return true;
    }
    if (c->reading != NULL && c->reading->is_too_much) {
        reply_problem(&c->reply, 413, "too large",
                      "the body has too many JSON values: the limit is one per %d bytes",
                      LIMIT_BODY_BYTES_A_VALUE);
        return false;
    }
    struct json_error error;
    const struct json *json = parse_body(c, &error);
    if (json == NULL) {
        reply_problem(&c->reply, 400, error.is_json ? "unsupported JSON" : "malformed JSON",
                      "line %d, column %d: %s", error.line, error.column, error.text);
        return false;
    }
    *ret_json = json;
    return true;
}

struct json *call_take_body(struct call *c) {
    struct json **owner = c->reading != NULL ? &c->reading->json : &c->json;
    struct json *json = *owner;
    *owner = NULL;
    c->is_body_taken = true;
    return json;
}

bool call_enqueue_body(struct call *c, struct enqueue_body **ret_body) {
    struct api *api = c->api;
    struct reading *reading = c->reading;
    *ret_body = reading != NULL ? &reading->enqueue : &api->enqueue;
    (*ret_body)->is_batch = reading != NULL && (*ret_body)->is_batch;
    const struct json *json;
    if (!call_body(c, true, &json))
        return false;
    if (reading != NULL) {
        api->errors = reading->errors;
        return call_body_is_good(c, reading->verdict);
    }
    const struct enqueue_limits limits = {
        .payload_bytes_max = c->service->limits.payload_bytes_max,
        .is_for_topic = c->key.n > 0,
        .header_key = c->request->headers[HEADER_IDEMPOTENCY_KEY],
    };
    return call_body_is_good(c, enqueue_body_read(*ret_body, json, &limits, &api->errors));
}

bool call_actor(struct call *c, struct span *ret_actor) {
    struct span actor = c->request->headers[HEADER_ACTOR];
    if (actor.p == NULL || principal_is_role_based(&c->principal) ||
        c->principal.kind == PRINCIPAL_USER) {
        *ret_actor = principal_name(c->service, &c->principal);
        return true;
    }
    struct field_errors *errors = &c->api->errors;
    if (!span_is_utf8(actor))
        field_error_add(errors, "", "Nixie-Actor", "bad_encoding", "must be UTF-8");
    else if (actor.n == 0 || actor.n > LIMIT_ACTOR)
        field_error_add(errors, "", "Nixie-Actor", actor.n == 0 ? "out_of_range" : "too_long",
                        "must be 1 to %d bytes", LIMIT_ACTOR);
    *ret_actor = actor;
    return call_is_valid(c);
}

struct filter *call_filter(struct call *c, struct span text, const char *field,
                           enum filter_scope scope) {
    struct field_errors *errors = &c->api->errors;
    if (!span_is_utf8(text)) {
        field_error_add(errors, "", field, "bad_encoding", "must be UTF-8");
        return NULL;
    }
    struct filter_error error;
    struct filter *filter = filter_parse(text, scope, c->now, &error);
    if (filter == NULL)
        field_error_add_at(errors, field, "bad_filter", error.at, error.bytes, error.text);
    return filter;
}

bool call_is_valid(struct call *c) {
    if (c->api->errors.count == 0)
        return true;
    reply_fields(&c->reply, &c->api->errors);
    return false;
}

bool call_body_is_good(struct call *c, enum body_verdict verdict) {
    const struct field_errors *errors = &c->api->errors;
    switch (verdict) {
    case BODY_GOOD:
        return true;
    case BODY_INVALID:
        reply_fields(&c->reply, errors);
        break;
    case BODY_TOO_LARGE:
        reply_problem(&c->reply, 413, "payload too large", "%s %s", errors->items[0].field,
                      errors->items[0].message);
        break;
    }
    return false;
}

/* True when work can be done now. Reads are not counted out: they wait for the disk at most, and
 * are bounded by the connections. */
static bool is_at_work(struct call *c, bool is_change) {
    unsigned others = c->api->http.inflight - (c->reading != NULL ? 1 : 0);
    const bool has_begun = c->reading != NULL && c->reading->settle != NULL;
    if (c->service->draining && c->reading == NULL) { /* else it was whole before */
        reply_problem(&c->reply, 503, "draining", "the server is draining before shutdown");
        c->reply.closes = true;
    } else if (!is_change && service_is_hung(c->service)) { /* changes wait in is_ready */
        reply_problem(&c->reply, 503, "disk hung", "the server's disk is not responding");
    } else if (is_change && !has_begun && others >= c->service->limits.inflight_max) {
        refusal_note(c->service->loop, SERVER_LIMIT_REQUESTS, connection_peer(c->connection));
        reply_problem(&c->reply, 503, "overloaded", "too many requests are in flight");
    } else {
        return true;
    }
    c->reply.retry_after_s = RETRY_AFTER_S;
    return false;
}

/* -- where to -------------------------------------------------------------------------------- */

static bool is_path_good(struct call *c) {
    struct span path = c->request->path;
    if (memchr(path.p, '%', path.n) == NULL)
        return true;
    buf_clear(&c->api->scratch);
    if (percent_decode(path, false, &c->api->scratch))
        return true;
    reply_problem(&c->reply, 400, "malformed path",
                  "an escape in the path is malformed or encodes NUL");
    return false;
}

static bool read_queue(struct call *c, struct span encoded) {
    struct buf *name = &c->api->name;
    buf_clear(name);
    bool is_decoded =
        percent_decode(encoded, false, name); /* the whole path was looked at before */
    c->queue = buf_span(name);
    if (!is_decoded || !span_is_utf8(c->queue))
        field_error_add(&c->api->errors, "", "queue", "bad_encoding", "must be UTF-8");
    else if (c->queue.n > LIMIT_QUEUE_NAME)
        field_error_add(&c->api->errors, "", "queue", "too_long", "must be at most %d bytes",
                        LIMIT_QUEUE_NAME);
    return call_is_valid(c);
}

static bool read_id(struct call *c, struct span text, bool is_job) {
    if (number_parse(text, is_job ? UINT32_MAX : LIMIT_ID, &c->id) && c->id > 0)
        return true;
    reply_error(&c->reply, is_job ? ERR_NO_JOB : ERR_NO_MESSAGE);
    return false;
}

static bool read_key(struct call *c, struct span encoded) {
    struct buf *name = &c->api->key;
    buf_clear(name);
    if (percent_decode(encoded, false, name)) {
        c->key = buf_span(name);
        return true;
    }
    reply_error(&c->reply, ERR_NO_GROUP);
    return false;
}

/* Replaces the name "-" by a query parameter. Proxies and browsers rewrite a path that contains "%2F" or "..". */
static bool read_path_name(struct call *c) {
    bool is_key = c->key.n > 0;
    struct span *target = is_key ? &c->key : &c->queue;
    struct buf *decoded = is_key ? &c->api->key : &c->api->name;
    struct field_errors *errors = &c->api->errors;
    for (struct span rest = c->request->query, name, value; query_next(&rest, &name, &value);) {
        if (!span_equal_str(name, QUERY_PATH_NAME))
            continue;
        if (!span_equal_str(*target, "-")) {
            field_error_add(errors, "", QUERY_PATH_NAME, "not_allowed",
                            "requires the name - in the path");
            break;
        }
        buf_clear(decoded);
        if (value.n == 0 || !percent_decode(value, true, decoded))
            field_error_add(errors, "", QUERY_PATH_NAME, "bad_encoding",
                            "must be a percent-encoded name");
        *target = parameter_text(buf_span(decoded), QUERY_PATH_NAME, LIMIT_QUEUE_NAME, errors);
    }
    return call_is_valid(c);
}

/* Finds the route and reads its path; NULL when the reply is set, or for the management API. */
static const struct route *find_route(struct call *c, bool *ret_has_message) {
    const struct request *r = c->request;
    struct match m = route_find(r->method, r->path);
    c->is_management = m.allowed == 0 && management_owns(r);
    if (c->is_management || !is_path_good(c) ||
        !request_authenticate(c->api, c->connection, r, &c->reply, &c->principal))
        return NULL;
    if (m.allowed == 0) {
        reply_problem(&c->reply, 404, "no such route", "there is nothing at this path");
        return NULL;
    }
    if (m.route == NULL) {
        reply_problem(&c->reply, 405, "method not allowed",
                      "this path does not support the method");
        c->reply.allowed = m.allowed;
        return NULL;
    }
    if (m.queue.n > 0 && !read_queue(c, m.queue))
        return NULL;
    if (m.has_id && !read_id(c, m.id, m.is_job))
        return NULL;
    *ret_has_message = m.has_id && !m.is_job;
    if (m.key.n > 0 && !read_key(c, m.key))
        return NULL;
    return r->query.n == 0 || read_path_name(c) ? m.route : NULL;
}

/* -- when ------------------------------------------------------------------------------------ */

/* The test clock's time for this request; then what is due by then happens first. False when the
 * reply is set. */
static bool set_clock(struct call *c) {
    struct service *s = c->service;
    if (s->test_clock && c->request->headers[HEADER_NOW].p != NULL) {
        int64_t now;
        if (time_parse(c->request->headers[HEADER_NOW], &now) != OK) {
            reply_problem(&c->reply, 400, "malformed X-Now",
                          "X-Now must be a time as YYYY-MM-DD HH:MM:SS");
            return false;
        }
        s->now = now;
        history_clock_is_set(s->history, now);
    }
    c->now = service_now(s);
    if (s->test_clock) {
        for (int i = 0; i < TICKS_MAX && engine_tick(s->engine, c->now) <= c->now; i++) {}
        for (int i = 0; i < TICKS_MAX && c->now > 0 && engine_review_health(s->engine, c->now);
             i++) {}
    }
    return true;
}

/* A queue that a program deleted is used again when what it had is gone: until then others are served. */
static bool must_come_again(struct call *c, const struct route *route) {
    return route->method != METHOD_GET && c->queue.n > 0 &&
           !engine_queue_is_free(c->service->engine, c->queue);
}

/* Only an operator's action may need a large payload on the loop. */
static bool prefetch_message(struct call *c, const struct route *route) {
    return engine_prefetch(c->service->engine, &c->id, 1,
                           route->action == ACTION_OPERATE ? PREFETCH_ALL : PREFETCH_VIEW);
}

static void dispatch_management(struct call *c) {
    if (management_authenticate(c->api, c->connection, c->request, c->credentials, &c->reply,
                                &c->principal) &&
        is_at_work(c, c->request->method != METHOD_GET) && set_clock(c))
        management_dispatch(c);
}

void call_dispatch(struct call *c) {
    c->api->errors.count = 0;
    bool has_message = false;
    const struct route *route = find_route(c, &has_message);
    if (route == NULL && c->is_management)
        dispatch_management(c);
    if (route == NULL || !call_require_route(c, route))
        return;
    if (presences_has_silent(c->service->presences) && route->handle != handle_presence)
        presences_note_request(c->service->presences, call_process_id(c));
    bool explains_hang = route->handle == handle_doctor && service_is_hung(c->service);
    if (route->access == ACCESS_WORK && !explains_hang &&
        !is_at_work(c, route->method != METHOD_GET))
        return;
    if (!set_clock(c))
        return;
    c->is_read = route->method == METHOD_GET &&
                 (route->action == ACTION_READ || route->action == ACTION_TRACK);
    c->comes_again = must_come_again(c, route) || (has_message && !prefetch_message(c, route));
    if (!c->comes_again)
        route->handle(c);
}
