/* GET, POST and DELETE /session: a browser signs in and out (service/session.h). */
#include "service/session.h"
#include "api/access.h"
#include "api/front.h"
#include "api/view.h"
#include "engine/tokens.h"
#include "http/origin.h"
#include "service/sso.h"

#include <strings.h>

/* A proxy may speak TLS in the server's place; the page's address says so. */
static bool is_secure(const struct call *c) {
    static const char https[] = "https:";
    struct span origin = c->request->origin;
    return connection_is_tls(c->connection) ||
           (origin.n >= sizeof https - 1 &&
            strncasecmp((const char *)origin.p, https, sizeof https - 1) == 0);
}

static void set_cookie(struct call *c, const char *name, const char *value, int seconds) {
    reply_header(&c->reply, "Set-Cookie", "%s=%s; Max-Age=%d; HttpOnly; SameSite=Strict%s", name,
                 value, seconds, is_secure(c) ? "; Secure" : "");
}

struct principal session_principal(const struct api *api, const struct request *r) {
    /* Pages on other ports of a machine are "same site": their requests have the cookie, too. */
    const struct origin_rules rules = {.names = api->service->names};
    struct request_failure failure;
    struct span cookies = request_header(r, "Cookie");
    if (cookies.n == 0 || !origin_is_good(&rules, r, &failure))
        return (struct principal){0};
    return session_authenticate(api->service, cookies, service_system_time(api->service));
}

/* A person's roles differ by queue, so lists can contain queues whose messages they may not read. */
static void put_readable_queues(struct json_writer *w, const struct call *c) {
    struct span patterns =
        sso_queues(c->service->identities->sso, &c->principal.person.grants, ACTION_READ);
    json_name(w, "readable_queues");
    json_begin(w, '[');
    if (patterns.n == 0)
        json_put_str(w, "*");
    for (struct span pattern; queue_patterns_next(&patterns, &pattern);)
        if (pattern.n > 0)
            json_put_string(w, pattern);
    json_end(w, ']');
}

void handle_session(struct call *c) {
    static const enum action typical[ROLE_COUNT] = {[ROLE_MONITOR] = ACTION_MONITOR,
                                                    [ROLE_READ] = ACTION_READ,
                                                    [ROLE_PRODUCE] = ACTION_PRODUCE,
                                                    [ROLE_CONSUME] = ACTION_CONSUME,
                                                    [ROLE_OPERATE] = ACTION_OPERATE,
                                                    [ROLE_ADMIN] = ACTION_ADMINISTER,
                                                    /* The console has no use for these two. */
                                                    [ROLE_REPORT] = ACTION_NONE,
                                                    [ROLE_TRACK] = ACTION_NONE};
    const struct principal *p = &c->principal;
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_flag(&w, "authenticated", p->kind != PRINCIPAL_ANONYMOUS);
    view_text_or_null(
        &w, "name", principal_is_role_based(p) ? principal_name(c->service, p) : (struct span){0});
    json_name(&w, "roles");
    json_begin(&w, '[');
    for (enum role role = 0; role < ROLE_COUNT; role++)
        if (principal_has_role_for(c->service, p, typical[role]))
            json_put_str(&w, role_name(role));
    json_end(&w, ']');
    view_flag(&w, "all_queues", call_queues(c).n == 0);
    if (p->kind == PRINCIPAL_PERSON) {
        view_flag(&w, "sso", true);
        view_text_or_null(&w, "sign_out_url", span_str(c->service->identities->sso->sign_out_url));
        put_readable_queues(&w, c);
    }
    json_end(&w, '}');
}

void handle_session_begin(struct call *c) {
    static const char *const names[] = {"token", NULL};
    const struct identities *who = c->service->identities;
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    struct span token = field_string(&f, "token", SIZE_MAX);
    fields_known(&f, names);
    const struct principal p =
        authenticate_token(c->service, token, service_system_time(c->service));
    if (!call_is_valid(c))
        return;
    if (p.kind == PRINCIPAL_NONE) {
        reply_problem(&c->reply, 401, "unauthorized", "the token is not valid for this server");
        return;
    }
    c->reply.status = 204;
    if (who->token == NULL)
        return;
    const struct session_cookie cookie =
        session_begin(c->service, &p, service_system_time(c->service));
    set_cookie(c, cookie.name, cookie.value, SESSION_SECONDS);
}

void handle_session_end(struct call *c) {
    c->reply.status = 204;
    if (c->service->identities->token == NULL)
        return;
    const struct session_cookie cookie =
        session_begin(c->service, &c->principal, service_system_time(c->service));
    set_cookie(c, cookie.name, "over", 0);
    /* The browser drops the cookie even if the sign-out cannot be stored. */
    const struct principal *p = &c->principal;
    if (p->session != 0 && engine_session_end(call_engine(c), service_system_time(c->service),
                                              p->session, p->expires_at) == OK)
        c->service->reauthorize_at = 0;
}
