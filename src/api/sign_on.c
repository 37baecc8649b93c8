#include "api/sign_on.h"

#include "http/origin.h"
#include "service/sso.h"

#include <stdarg.h>
#include <stdio.h>

/* The proxy checks a person only when a request begins, so this bounds the life of a stream. */
#define REQUEST_LIFETIME_MS (3600 * 1000)

__attribute__((format(printf, 3, 4))) static bool refuse(struct sign_on *result, unsigned status,
                                                         const char *format, ...) {
    va_list args;
    va_start(args, format);
    (void)vsnprintf(result->error, sizeof result->error, format, args);
    va_end(args);
    result->status = status;
    return false;
}

/* A second header means that the proxy appended its own to the client's. */
static bool check_single(const struct request *r, const char *name, struct sign_on *result) {
    struct span rest = request_headers(r), value;
    unsigned count = 0;
    while (request_next_named(&rest, span_str(name), &value))
        count++;
    return count <= 1 ||
           refuse(result, 400, "the header %.80s is repeated; the proxy must replace it", name);
}

static bool check_proxy(const struct sso *sso, const char *peer, const struct request *r,
                        struct sign_on *result) {
    if (!sso_is_proxy(sso, peer))
        return refuse(result, 403, "single sign-on is refused from %.*s, which is not in sso-proxy",
                      (int)(strrchr(peer, ':') != NULL ? strrchr(peer, ':') - peer : 0), peer);
    if (!sso_is_secret(sso, request_header(r, SSO_SECRET_HEADER)))
        return refuse(result, 403,
                      "the header " SSO_SECRET_HEADER " does not match sso-secret-file");
    return check_single(r, SSO_SECRET_HEADER, result) &&
           check_single(r, sso->user_header, result) && check_single(r, sso->groups_header, result);
}

/* A browser attaches the proxy's cookie to the requests of other sites, too. */
static bool check_site(const struct service *s, const struct request *r, struct sign_on *result) {
    struct request_failure failure;
    return origin_is_good(&(struct origin_rules){.names = s->names}, r, &failure) ||
           refuse(result, 403,
                  "single sign-on is refused for a request from another site; a reverse proxy must "
                  "pass Host with its port (nginx: $http_host)");
}

static void refuse_without_grant(const struct sso *sso, struct span name, struct span groups,
                                 struct sign_on *result) {
    if (groups.n == 0) {
        refuse(
            result, 403,
            "user %.*s has no access: the proxy sent no groups in %.80s, and no sso-user-grant matches",
            (int)name.n, (const char *)name.p, sso->groups_header);
        return;
    }
    const bool has_bars =
        sso->groups_separator[0] != '|' && memchr(groups.p, '|', groups.n) != NULL;
    refuse(result, 403, "user %.*s has no access: none of the user's groups has an sso-grant%s",
           (int)name.n, (const char *)name.p,
           has_bars ? "; if | separates them, set sso-groups-separator" : "");
}

void sign_on_authenticate(struct service *s, const struct connection *k, const struct request *r,
                          struct sign_on *ret) {
    const struct sso *sso = s->identities->sso;
    *ret = (struct sign_on){0};
    if (sso == NULL)
        return;
    const struct span name = request_header(r, sso->user_header);
    const bool has_secret = request_header(r, SSO_SECRET_HEADER).n > 0;
    if (has_secret != (name.n > 0))
        refuse(ret, 0, "single sign-on needs the header %.80s from the proxy",
               has_secret ? sso->user_header : SSO_SECRET_HEADER);
    if (!has_secret || name.n == 0 || !check_proxy(sso, connection_peer(k), r, ret) ||
        !check_site(s, r, ret))
        return;
    const struct span groups = request_header(r, sso->groups_header);
    struct principal p = {.kind = PRINCIPAL_PERSON,
                          .credential = sso->version,
                          .expires_at = service_system_time(s) + REQUEST_LIFETIME_MS};
    if (name.n > LIMIT_ACTOR || !span_is_utf8(name)) {
        refuse(ret, 403, "the header %.80s must be at most %d bytes of UTF-8", sso->user_header,
               LIMIT_ACTOR);
    } else if (!sso_find_grants(sso, name, groups, &p.person.grants)) {
        refuse_without_grant(sso, name, groups, ret);
    } else if (principal_is_valid(s, &p, service_system_time(s))) { /* schedules the expiry */
        memcpy(p.person.name, name.p, name.n);
        ret->principal = p;
    }
}
