/* What the HTTP server asks the API (http/server.h). */
#include "api/access.h"
#include "api/dead_letters/redrive_access.h"
#include "api/failed.h"
#include "api/front.h"
#include "api/management/management.h"
#include "api/messages/outbox_wait.h"
#include "api/parts.h"
#include "api/reading.h"
#include "api/route.h"

#include "base/mem.h"
#include "engine/prefetch.h"
#include "service/http_call.h"

#include <assert.h>
#include <stdlib.h>

/* Who is at the other end of a connection. */
struct caller {
    struct http_call http;
    struct api *api;
    struct principal principal; /* of the current call, once it is dispatched */
    bool skips_commit;          /* of the current call */
    bool is_management;         /* of the current call */
    struct buf credentials;
    struct redrive_check redrive_check;
    struct outbox_wait outbox_wait;
    struct asked asked; /* what is answered later */
};

static void *opened(void *self, struct connection *k) {
    struct caller *caller = mem_alloc(sizeof *caller);
    caller->api = self;
    http_call_init(&caller->http, caller->api->service, k);
    buf_init(&caller->credentials, LIMIT_HEAD);
    return caller;
}

static void closed(void *user) {
    struct caller *caller = user;
    http_call_release(&caller->http);
    outbox_wait_release(&caller->outbox_wait);
    buf_release(&caller->credentials);
    free(caller);
}

/* While much is not on disk yet, nothing more is read. */
static bool is_ready(void *user) {
    struct caller *caller = user;
    struct service *s = caller->api->service;
    if (!service_is_behind(s))
        return true;
    service_wait(s, &caller->http.commit);
    return false;
}

static void tell_failed(const struct caller *caller, const struct request *r,
                        const struct reply *reply) {
    struct asked asked;
    asked_keep(&asked, caller->api, &caller->principal, r);
    asked_tell_failed(caller->api, caller->http.connection, &asked, reply);
}

static bool admits(void *user, const struct request *r, struct reply *reply) {
    struct caller *caller = user;
    caller->principal = (struct principal){0};
    const struct connection *k = caller->http.connection;
    bool is_management = management_owns(r);
    if (is_management ? management_authenticate(caller->api, k, r, &caller->credentials, reply,
                                                &caller->principal)
                      : request_authenticate(caller->api, k, r, reply, &caller->principal))
        return true;
    tell_failed(caller, r, reply);
    if (is_management)
        management_translate_error(reply);
    return false;
}

static bool is_still_authorized(void *user, struct reply *reply) {
    const struct caller *caller = user;
    struct service *s = caller->api->service;
    if (caller->principal.kind == PRINCIPAL_NONE ||
        principal_is_valid(s, &caller->principal, service_system_time(s)))
        return true;
    if (caller->principal.kind == PRINCIPAL_PERSON)
        reply_problem(reply, 401, "unauthorized",
                      "single sign-on must be verified again; repeat the request");
    else
        reply_invalid_token(reply, caller->principal.kind == PRINCIPAL_NAMED_TOKEN);
    return false;
}

/* -- replies --------------------------------------------------------------------------------- */

/* True when the reply can be given to the server: it is whole, and held back until what it says is on
 * disk. */
static bool complete(struct caller *caller, struct reply *r, bool is_stateful) {
    struct api *api = caller->api;
    if (r->status / 100 != 2) {
        parts_forget(api);
        if (caller->is_management)
            management_translate_error(r);
    }
    if (api->parts.first != NULL) {
        parts_fill(api, caller->http.connection, r);
        return false;
    }
    if (is_stateful && !caller->skips_commit)
        http_call_hold(&caller->http, r);
    return true;
}

void call_answer(struct connection *k, struct reply *r) {
    struct caller *caller = connection_user(k);
    if (r->status >= 400)
        asked_tell_failed(caller->api, k, &caller->asked, r);
    if (complete(caller, r, true))
        connection_answer(k, r);
}

/* -- requests -------------------------------------------------------------------------------- */

/* Drops a reply for which there is no memory, if its request can be repeated. A request whose body was kept cannot stall, and
 * retries on its timer. */
static bool awaits_memory(struct caller *caller, const struct call *call) {
    if (!call->needs_memory && (!call->is_read || call->waits || call->reply.stream != NULL))
        return false;
    if (call->reading != NULL)
        return call->needs_memory;
    if (http_call_admit_reply(&caller->http, call->needs_memory ? SIZE_MAX : call->reply.body->n))
        return call->needs_memory;
    parts_forget(caller->api);
    return true;
}

static enum outcome dispatch(struct caller *caller, struct call *call) {
    struct api *api = caller->api;
    call->api = api;
    call->service = api->service;
    call->connection = caller->http.connection;
    call->now = service_now(api->service);
    call->redrive_check = &caller->redrive_check;
    call->outbox_wait = &caller->outbox_wait;
    call->credentials = &caller->credentials;
    call_dispatch(call);
    json_free(call->json);
    assert(!call->is_body_taken || !(call->comes_again || call->needs_memory));
    caller->is_management = call->is_management;
    caller->principal = call->principal;
    caller->skips_commit = call->skips_commit;
    if (call->comes_again || awaits_memory(caller, call))
        return OUTCOME_AGAIN;
    caller->redrive_check.has_begun = false;
    outbox_wait_reset(&caller->outbox_wait);
    if (!call->waits && call->reply.status >= 400)
        tell_failed(caller, call->request, &call->reply);
    if (!call->waits && complete(caller, &call->reply, call->is_stateful))
        return OUTCOME_REPLY;
    asked_keep(&caller->asked, api, &caller->principal, call->request);
    return OUTCOME_LATER;
}

/* A large body was read: its request goes on like any other. */
static void on_read(struct reading *r) {
    struct connection *k = r->connection;
    if (k != NULL) {
        struct call call = {.request = &r->kept.request, .reading = r};
        reply_init(&call.reply, &r->api->http.body);
        connection_set_later(k, NULL);
        enum outcome outcome = dispatch(connection_user(k), &call);
        if (outcome == OUTCOME_AGAIN) {
            reading_come_again(r);
            return;
        }
        if (outcome == OUTCOME_REPLY)
            connection_answer(k, &call.reply);
        api_trim(r->api);
    }
    reading_free(r);
}

static enum outcome handle(void *user, const struct request *r, struct reply *reply) {
    struct caller *caller = user;
    caller->principal.kind = PRINCIPAL_NONE;
    if (r->body.n >= LIMIT_BODY_AT_ONCE &&
        reading_begin(caller->api, caller->http.connection, r, on_read))
        return OUTCOME_LATER;
    struct call call = {.request = r, .reply = *reply};
    const struct engine *e = caller->api->service->engine;
    const uint64_t misses = engine_prefetch_misses(e);
    enum outcome outcome = dispatch(caller, &call);
    if (call.comes_again && engine_prefetch_misses(e) != misses)
        http_call_retry_later(&caller->http);
    *reply = call.reply;
    api_trim(caller->api);
    return outcome;
}

static void refuse(void *self, const struct connection *k, struct reply *reply, unsigned status,
                   const char *title, const char *detail) {
    reply_problem(reply, status, title, "%s", detail);
    asked_tell_failed(self, k, NULL, reply);
}

static int64_t now(void *self) {
    const struct api *api = self;
    return service_now(api->service);
}

const struct http_handler api_handler = {
    .wants = {.headers = {[HEADER_ACTOR] = "Nixie-Actor",
                          [HEADER_IDEMPOTENCY_KEY] = "Idempotency-Key",
                          [HEADER_NOW] = "X-Now",
                          [HEADER_LAST_EVENT_ID] = "Last-Event-ID",
                          [HEADER_PROGRESS] = "Nixie-Progress"},
              .media_type = "application/x-ndjson"},
    .opened = opened,
    .closed = closed,
    .is_ready = is_ready,
    .admits = admits,
    .is_still_authorized = is_still_authorized,
    .is_from_consumer = route_reports_failures,
    .handle = handle,
    .refuse = refuse,
    .now = now,
};
