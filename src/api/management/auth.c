/* Basic authentication, and the permissions of AMQP users and tokens. */
#include "api/management/internal.h"

#include "api/access.h"
#include "http/origin.h"

#include <strings.h>

#define SCHEME "Basic "

static bool is_basic(const struct request *r) {
    return r->authorization.n >= strlen(SCHEME) &&
           strncasecmp((const char *)r->authorization.p, SCHEME, strlen(SCHEME)) == 0;
}

static struct principal authenticate_basic(struct service *s, struct span header,
                                           struct buf *storage) {
    buf_clear(storage);
    if (base64_decode(span_of(header.p + strlen(SCHEME), header.n - strlen(SCHEME)), storage) != OK)
        return (struct principal){0};
    const uint8_t *colon = storage->n > 0 ? memchr(storage->p, ':', storage->n) : NULL;
    if (colon == NULL)
        return (struct principal){0};
    struct span user = span_of(storage->p, (size_t)(colon - storage->p));
    struct span password = span_of(colon + 1, storage->n - user.n - 1);
    /* Behind a reverse proxy every client is local, so the default user must not bypass the token. */
    bool allows_guest = s->identities->token == NULL;
    struct principal p = authenticate_password(s, user, password, allows_guest);
    if (p.kind == PRINCIPAL_NONE && (!allows_guest || token_text_is_named(password)))
        p = authenticate_token(s, password, service_system_time(s));
    return p;
}

/* A browser attaches saved Basic credentials to requests from other sites, so they get the checks of an open server. */
static bool check_basic(struct service *s, const struct request *r, struct buf *storage,
                        struct reply *reply, struct principal *ret) {
    struct request_failure failure;
    if (!origin_is_good(&(struct origin_rules){.names = s->names}, r, &failure)) {
        reply_problem(reply, failure.status, "forbidden", "%s",
                      s->identities->token != NULL && failure.status == 403
                          ? "the request's origin or host is not allowed"
                          : failure.detail);
        return false;
    }
    *ret = authenticate_basic(s, r->authorization, storage);
    if (ret->kind == PRINCIPAL_NONE)
        reply_problem(reply, 401, "unauthorized", "the user name or password is not valid");
    return ret->kind != PRINCIPAL_NONE;
}

bool management_authenticate(const struct api *api, const struct connection *k,
                             const struct request *r, struct buf *storage, struct reply *reply,
                             struct principal *ret) {
    if (is_basic(r) ? check_basic(api->service, r, storage, reply, ret)
                    : request_authenticate(api, k, r, reply, ret))
        return true;
    /* The web console sends Nixie-Progress. A Basic challenge would open the browser's login dialog over it. */
    if (reply->status == 401 && r->headers[HEADER_PROGRESS].p == NULL) {
        reply->is_challenge = false;
        reply_header_text(reply, "WWW-Authenticate", "Basic realm=\"Nixie\"");
    }
    return false;
}

bool management_is_admin(const struct service *s, const struct principal *p) {
    return authorize(s, p, p->kind == PRINCIPAL_USER ? ACTION_CONFIGURE : ACTION_ADMINISTER,
                     WHOLE_SERVER);
}

bool management_may_enter(const struct service *s, const struct principal *p, struct span vhost) {
    uint8_t text[SCOPE_VHOST_BYTES];
    return principal_may_enter(s, p, scope_vhost_plain(vhost, text));
}

bool management_permits(const struct service *s, const struct principal *p, enum action action,
                        struct span resource) {
    uint8_t text[LIMIT_QUEUE_NAME];
    struct buf alias = {.p = text, .cap = sizeof text, .max = sizeof text};
    if (p->kind == PRINCIPAL_USER && local_name(resource).n == 0 &&
        scope_name(vhost_of(resource), span_str(DEFAULT_EXCHANGE_ALIAS), &alias))
        resource = buf_span(&alias);
    return authorize(s, p, action, resource);
}

/* RabbitMQ's tools expect 401, which the web console would take for the end of its session. */
bool management_deny(struct management_call *m, const char *kind, struct span name) {
    struct call *c = m->call;
    struct span user = principal_name(c->service, &c->principal);
    reply_problem(&c->reply, is_basic(c->request) ? 401 : 403, "forbidden",
                  "access to %s '%.*s' refused for user '%.*s'", kind, (int)name.n,
                  (const char *)name.p, (int)user.n, (const char *)user.p);
    return false;
}

bool management_require(struct management_call *m, enum action action, struct span resource) {
    struct span name = local_name(resource);
    return management_permits(m->call->service, &m->call->principal, action, resource) ||
           management_deny(m, "resource", name.n > 0 ? name : span_str(DEFAULT_EXCHANGE_ALIAS));
}

bool management_require_local(struct management_call *m, enum action action, struct span name) {
    uint8_t text[LIMIT_QUEUE_NAME];
    struct buf scoped = {.p = text, .cap = sizeof text, .max = sizeof text};
    return management_require(
        m, action, scope_name(m->vhost, name, &scoped) ? buf_span(&scoped) : WHOLE_SERVER);
}
