#include "protocols/servicebus/admin/admin.h"

#include "base/mem.h"
#include "http/origin.h"
#include "http/server.h"
#include "net/loop.h"
#include "protocols/servicebus/admin/call.h"
#include "protocols/servicebus/settings.h"
#include "service/failures.h"
#include "service/http_call.h"
#include "wire/atom/xml.h"

#include <stdlib.h>

/* One for each connection. */
struct admin_client {
    struct http_call http;
    struct servicebus *sb;
};

static void *opened(void *self, struct connection *k) {
    struct admin_client *client = mem_alloc(sizeof *client);
    client->sb = self;
    http_call_init(&client->http, client->sb->service, k);
    return client;
}

static void closed(void *user) {
    struct admin_client *client = user;
    http_call_release(&client->http);
    free(client);
}

/* -- errors ---------------------------------------------------------------------------------- */

static void put_error(struct reply *r, unsigned status, const char *detail) {
    r->status = status;
    r->content_type = "application/xml;charset=utf-8";
    buf_clear(r->body);
    buf_add_str(r->body, "<Error>");
    xml_add_number(r->body, "Code", status);
    xml_add_element(r->body, "Detail", span_str(detail));
    buf_add_str(r->body, "</Error>");
}

static void reply_failure(const struct admin_client *client, struct admin_call *c) {
    struct service *s = c->sb->service;
    unsigned status = (unsigned)sb_error_status(&c->error);
    const struct failed_request f = {.protocol = "servicebus",
                                     .peer = connection_peer(client->http.connection),
                                     .what = span_str(method_name(c->request->method)),
                                     .why = span_str(c->error.description),
                                     .code = status,
                                     .is_warning = status == 401 || status >= 500};
    failures_tell(s->failures, loop_now(s->loop), &f);
    sb_error_note_refusal(&c->error, s->loop, f.peer);
    put_error(c->reply, status, c->error.description);
}

static void refuse(void *self, const struct connection *k, struct reply *reply, unsigned status,
                   const char *title, const char *detail) {
    (void)self;
    (void)k;
    (void)title;
    put_error(reply, status, detail);
}

/* -- requests -------------------------------------------------------------------------------- */

static bool is_health_check(const struct request *r) {
    return span_equal_str(r->path, "/health") && admin_api_version(r->query).n == 0 &&
           (r->method == METHOD_GET || r->method == METHOD_HEAD);
}

static bool is_its(const struct request *r) {
    return admin_api_version(r->query).n > 0 || is_health_check(r);
}

static void call_init(struct admin_call *c, const struct admin_client *client,
                      const struct request *r, struct reply *reply) {
    *c = (struct admin_call){.sb = client->sb,
                             .request = r,
                             .reply = reply,
                             .is_tls = connection_is_tls(client->http.connection),
                             .access.is_local = connection_is_local(client->http.connection)};
}

static void call_release(struct admin_call *c) {
    sb_access_release(&c->access);
    arena_release(&c->arena);
}

/* Needs only the request's head. */
static bool authenticate(struct admin_call *c) {
    const struct service *s = c->sb->service;
    const struct request *r = c->request;
    const struct origin_rules rules = {.asks_for_token = s->identities->token != NULL ||
                                                         c->sb->settings->key_count > 0,
                                       .names = s->names};
    struct request_failure failure;
    if (!origin_is_good(&rules, r, &failure))
        return sb_fail(&c->error, SB_UNAUTHORIZED, "%s", failure.detail);
    return admin_target_parse(r->path, r->query, &c->target, &c->error) &&
           admin_add_token(c, r->authorization, c->target.path, &c->error);
}

static bool run(struct admin_call *c) {
    const struct service *s = c->sb->service;
    enum method method = c->request->method;
    if (s->draining || s->http->inflight >= s->limits.inflight_max) {
        sb_fail(&c->error, SB_SERVER_BUSY, "The server is busy or shutting down.");
        return !s->draining && sb_error_set_limit(&c->error, SERVER_LIMIT_REQUESTS);
    }
    if (!admin_resolve(c))
        return false;
    if (method == METHOD_GET || method == METHOD_HEAD)
        return admin_get(c);
    bool is_writable = c->target.resource >= ADMIN_ENTITY;
    if (is_writable && (method == METHOD_PUT || method == METHOD_DELETE))
        return method == METHOD_PUT ? admin_put(c) : admin_delete(c);
    /* Nixie's own, for `nixie import-servicebus`. It is no PUT, because an older server would ignore the header. */
    if (is_writable && method == METHOD_POST && request_header(c->request, "Nixie-Dry-Run").n > 0)
        return admin_check_put(c);
    put_error(c->reply, 405,
              "The method is not allowed here. Messages are sent and received over AMQP.");
    c->reply->allowed =
        1U << METHOD_GET | (is_writable ? 1U << METHOD_PUT | 1U << METHOD_DELETE : 0);
    return true;
}

static enum outcome handle(void *user, const struct request *r, struct reply *reply) {
    struct admin_client *client = user;
    struct service *s = client->sb->service;
    if (is_health_check(r)) {
        bool is_healthy = !s->draining && !service_is_hung(s) && barrier_may_answer(&s->barrier);
        reply->status = is_healthy ? 200 : 503;
        buf_printf(reply->body, "{\"status\":\"%s\"}", is_healthy ? "healthy" : "unhealthy");
        return OUTCOME_REPLY;
    }
    struct admin_call c;
    call_init(&c, client, r, reply);
    reply->content_type = "application/xml;charset=utf-8";
    if (!(authenticate(&c) && run(&c)) && !c.comes_again)
        reply_failure(client, &c);
    call_release(&c);
    if (c.comes_again)
        return OUTCOME_AGAIN;
    http_call_hold(&client->http, reply);
    return OUTCOME_REPLY;
}

static bool admits(void *user, const struct request *r, struct reply *reply) {
    struct admin_call c;
    call_init(&c, user, r, reply);
    bool is_admitted = authenticate(&c);
    if (!is_admitted)
        reply_failure(user, &c);
    call_release(&c);
    return is_admitted;
}

/* No request waits or streams. */
static bool is_still_authorized(void *user, struct reply *reply) {
    (void)user;
    (void)reply;
    return true;
}

static int64_t now(void *self) {
    return service_now(((struct servicebus *)self)->service);
}

void sb_admin_register(struct servicebus *sb) {
    static const struct http_handler handler = {
        .opened = opened,
        .closed = closed,
        .admits = admits,
        .is_still_authorized = is_still_authorized,
        .handle = handle,
        .refuse = refuse,
        .now = now,
    };
    const struct http_guest guest = {.handler = &handler, .self = sb, .is_its = is_its};
    http_server_share(sb->service->http, &guest);
}
