#include "api/access.h"

#include "api/sign_on.h"
#include "http/origin.h"
#include "service/session.h"

#include <strings.h>

/* -- authentication -------------------------------------------------------------------------- */

static bool check_origin(const struct service *s, const struct request *r, struct reply *reply) {
    const struct origin_rules rules = {.asks_for_token = s->identities->token != NULL,
                                       .names = s->names};
    struct request_failure failure;
    if (origin_is_good(&rules, r, &failure))
        return true;
    reply_problem(reply, failure.status, failure.status == 400 ? "malformed request" : "forbidden",
                  "%s", failure.detail);
    return false;
}

void reply_invalid_token(struct reply *reply, bool is_named) {
    reply_problem(reply, 401, "unauthorized",
                  is_named ? "the token is unknown, has expired, or was revoked"
                           : "the token is not valid for this server");
    reply->is_challenge = true;
}

bool request_authenticate(const struct api *api, const struct connection *k,
                          const struct request *r, struct reply *reply, struct principal *ret) {
    struct service *s = api->service;
    if (!check_origin(s, r, reply))
        return false;
    struct span token = bearer_token(r);
    *ret = authenticate_token(s, token, service_system_time(s));
    if (ret->kind != PRINCIPAL_NONE)
        return true;
    struct sign_on sign_on = {0};
    if (token.n == 0) {
        sign_on_authenticate(s, k, r, &sign_on);
        *ret = sign_on.principal;
        if (ret->kind == PRINCIPAL_NONE && sign_on.status == 0)
            *ret = session_principal(api, r);
    }
    if (ret->kind != PRINCIPAL_NONE)
        return true;
    const struct route *route = route_find(r->method, r->path).route;
    if (route != NULL && route->access == ACCESS_OPEN)
        return true;
    if (sign_on.status != 0) {
        reply_problem(reply, sign_on.status,
                      sign_on.status == 400 ? "malformed request" : "forbidden", "%s",
                      sign_on.error);
        return false;
    }
    if (token.n > 0)
        reply_invalid_token(reply, token_text_is_named(token));
    else if (s->identities->token != NULL &&
             session_authenticate(s, request_header(r, "Cookie"), service_system_time(s)).kind !=
                 PRINCIPAL_NONE)
        reply_problem(
            reply, 401, "unauthorized",
            "the session is valid only if the Origin header matches Host; a reverse proxy "
            "must pass Host with its port (nginx: $http_host)");
    else
        reply_problem(reply, 401, "unauthorized",
                      "this needs the header Authorization: Bearer TOKEN%s%s",
                      sign_on.error[0] != '\0' ? "; " : "", sign_on.error);
    reply->is_challenge = true;
    return false;
}

/* -- authorization --------------------------------------------------------------------------- */

bool call_permits(const struct call *c, enum action action, struct span queue) {
    return authorize(c->service, &c->principal, action, queue);
}

struct span call_queues(const struct call *c) {
    return principal_queues(c->service, &c->principal);
}

size_t permitted_queues(struct span patterns, const struct span *names, size_t count,
                        struct span *ret) {
    size_t kept = 0;
    for (size_t i = 0; i < count; i++)
        if (queue_patterns_match(patterns, names[i]))
            ret[kept++] = names[i];
    return kept;
}

bool call_sees_job(struct call *c, uint32_t number) {
    struct job_view j;
    return call_queues(c).n == 0 || (engine_job(call_engine(c), c->now, number, &j) == OK &&
                                     call_permits(c, c->principal.action, j.queue));
}

static const char *caller_kind(const struct call *c) {
    return c->principal.kind == PRINCIPAL_PERSON ? "user" : "token";
}

bool call_require_role(struct call *c, enum action action) {
    c->principal.action = action;
    if (principal_has_role_for(c->service, &c->principal, action))
        return true;
    char text[ROLES_TEXT_SIZE];
    const struct span roles = action_roles_text(action, text);
    struct span name = principal_name(c->service, &c->principal);
    reply_problem(&c->reply, 403, "forbidden", "%s %.*s needs the role %.*s for this request",
                  caller_kind(c), (int)name.n, (const char *)name.p, (int)roles.n, text);
    return false;
}

bool call_require(struct call *c, enum action action, struct span queue) {
    if (call_permits(c, action, queue))
        return true;
    if (!call_require_role(c, action))
        return false;
    struct span name = principal_name(c->service, &c->principal);
    if (queue.n == 0)
        reply_problem(&c->reply, 403, "forbidden",
                      "%s %.*s is limited to some queues, but this request covers all of them",
                      caller_kind(c), (int)name.n, (const char *)name.p);
    else
        reply_problem(&c->reply, 403, "forbidden", "%s %.*s has no %s %.*s", caller_kind(c),
                      (int)name.n, (const char *)name.p,
                      call_permits(c, ACTION_INSPECT, queue) ? "role for this request on"
                                                             : "access to",
                      span_is_utf8(queue) ? (int)queue.n : 0, (const char *)queue.p);
    return false;
}

bool call_require_route(struct call *c, const struct route *route) {
    c->principal.action = route->action;
    if (route->access == ACCESS_OPEN)
        return true;
    if (route->resource == ON_RESOLVED)
        return call_require_role(c, route->action);
    return call_require(c, route->action, route->resource == ON_QUEUE ? c->queue : WHOLE_SERVER);
}

bool call_require_if_named(struct call *c, enum action action, struct span queue) {
    return queue.n == 0 || call_require(c, action, queue);
}
