#include "service/sso.h"

#include "base/encoding.h"
#include "base/glob.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/setting.h"

#include <ctype.h>
#include <errno.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SECRET_BYTES_MIN 16
#define BLANKS " \t\r\n"
#define QUOTES "\"'"
#define HEADER_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

struct sso *sso_new(void) {
    struct sso *s = mem_alloc(sizeof *s);
    s->user_header = "X-Forwarded-Email";
    s->groups_header = "X-Forwarded-Groups";
    s->groups_separator = ",";
    buf_init(&s->secret, SIZE_MAX);
    buf_init(&s->patterns, SIZE_MAX);
    return s;
}

void sso_free(struct sso *s) {
    if (s == NULL)
        return;
    for (unsigned i = 0; i < s->grant_count; i++)
        buf_release(&s->grants[i].queues);
    buf_release(&s->secret);
    buf_release(&s->patterns);
    free(s);
}

static bool is_one_of(uint8_t c, const char *characters) {
    return c != '\0' && strchr(characters, c) != NULL;
}

/* Removes the next non-empty item from `rest`, and trims it. Returns false at the end. */
static bool next_item(struct span *rest, const char *separators, struct span *ret_item) {
    while (rest->n > 0) {
        size_t n = 0;
        while (n < rest->n && !is_one_of(rest->p[n], separators))
            n++;
        *ret_item = encoding_trim(span_of(rest->p, n));
        n += n < rest->n;
        *rest = span_of(rest->p + n, rest->n - n);
        if (ret_item->n > 0)
            return true;
    }
    return false;
}

/* -- settings --------------------------------------------------------------------------------- */

static bool add_proxies(struct sso *s, struct span list, struct trouble *t) {
    for (struct span item; next_item(&list, "," BLANKS, &item);) {
        if (s->proxy_count == SSO_PROXIES_MAX)
            return trouble_say(t, "at most %d networks are allowed", SSO_PROXIES_MAX);
        char text[80];
        struct ip_network *network = &s->proxies[s->proxy_count++];
        snprintf(text, sizeof text, "%.*s", (int)item.n, (const char *)item.p);
        if (item.n >= sizeof text || !ip_network_parse(text, network) || network->address.port != 0)
            return trouble_say(
                t, "must be an address or network without a port, such as 10.1.2.3 or fd00::/8");
    }
    return true;
}

static bool read_secret(struct sso *s, const char *path, struct trouble *t) {
    char text[2 * SETTING_TOKEN_BYTES];
    FILE *f = fopen(path, "re");
    size_t n = f != NULL ? fread(text, 1, sizeof text, f) : 0;
    int error = f == NULL || ferror(f) ? errno : 0;
    if (f != NULL)
        fclose(f);
    if (error != 0)
        return trouble_say(t, "%s", strerror(error));
    struct span secret;
    const char *reason = setting_token(span_of(text, n), &secret);
    if (reason != NULL)
        return trouble_say(t, "the secret %s", reason);
    buf_clear(&s->secret);
    buf_add_span(&s->secret, secret);
    return secret.n >= SECRET_BYTES_MIN ||
           trouble_say(t, "the secret must have at least %d characters", SECRET_BYTES_MIN);
}

/* The group is last, because its name may contain spaces. */
static bool add_grant(struct sso *s, struct span text, bool is_for_users, struct trouble *t) {
    const char *form = is_for_users ? "ROLES QUEUES USER" : "ROLES QUEUES GROUP";
    const char *kind = is_for_users ? "user" : "group";
    struct span roles, queues, item;
    if (!next_item(&text, BLANKS, &roles) || !next_item(&text, BLANKS, &queues) ||
        encoding_trim(text).n == 0 || roles.p[roles.n - 1] == ',' || queues.p[queues.n - 1] == ',')
        return trouble_say(t,
                           "must be %s, without spaces in the two lists, such "
                           "as: read,produce orders*,billing* %s",
                           form, is_for_users ? "ada@example.com" : "payments-team");
    if (memchr(text.p, ',', text.n) != NULL)
        return trouble_say(t, "a %s name cannot contain a comma; add one grant for each %s", kind,
                           kind);
    if (is_one_of(queues.p[0], QUOTES) || is_one_of(encoding_trim(text).p[0], QUOTES))
        return trouble_say(t, "put quotes around the whole grant, not around a part of it");
    if (!span_is_utf8(queues))
        return trouble_say(t, "the queue patterns must be UTF-8");
    if (s->grant_count == SSO_GRANTS_MAX)
        return trouble_say(t, "at most %d grants are allowed", SSO_GRANTS_MAX);
    struct sso_grant *g = &s->grants[s->grant_count++];
    g->subject = encoding_trim(text);
    g->is_for_users = is_for_users;
    buf_init(&g->queues, SIZE_MAX);
    while (next_item(&roles, ",", &item)) {
        int role = role_parse(item);
        if (role < 0)
            return trouble_say(t, "%.*s is not a role; the form is %s", (int)item.n,
                               (const char *)item.p, form);
        g->roles |= 1U << role;
    }
    bool matches_all = false;
    while (next_item(&queues, ",", &item)) {
        matches_all |= span_equal_str(item, "*");
        buf_add_span(&g->queues, item);
        buf_add_byte(&g->queues, '\0');
    }
    if (matches_all)
        buf_clear(&g->queues);
    return true;
}

/* A variable cannot be repeated, so the value may be a list. */
static bool add_grants(struct sso *s, struct span list, bool is_for_users, struct trouble *t) {
    for (struct span item; next_item(&list, ";\n", &item);)
        if (!add_grant(s, item, is_for_users, t))
            return false;
    return true;
}

static bool set_header(const char **header, const char *text, struct trouble *t) {
    *header = text;
    if (strcasecmp(text, SSO_SECRET_HEADER) == 0)
        return trouble_say(t, "that header carries the secret");
    return (text[0] != '\0' && text[strspn(text, HEADER_CHARACTERS)] == '\0') ||
           trouble_say(t, "must be the name of an HTTP header");
}

static bool set_sign_out_url(struct sso *s, const char *text, struct trouble *t) {
    s->sign_out_url = text;
    return (span_is_utf8(span_str(text)) && (text[0] == '/' || strncmp(text, "http://", 7) == 0 ||
                                             strncmp(text, "https://", 8) == 0)) ||
           trouble_say(t, "must be a path such as /oauth2/sign_out, or an http or https URL");
}

bool sso_set(struct sso *s, enum sso_setting id, const char *text, struct trouble *t) {
    s->version = hash64(span_str(text), s->version + id);
    switch (id) {
    case SSO_SET_PROXY:
        return add_proxies(s, span_str(text), t);
    case SSO_SET_SECRET_FILE:
        return read_secret(s, text, t);
    case SSO_SET_GRANT:
    case SSO_SET_USER_GRANT:
        s->has_grant_setting = true;
        return add_grants(s, span_str(text), id == SSO_SET_USER_GRANT, t);
    case SSO_SET_USER_HEADER:
        return set_header(&s->user_header, text, t);
    case SSO_SET_GROUPS_HEADER:
        return set_header(&s->groups_header, text, t);
    case SSO_SET_GROUPS_SEPARATOR:
        s->groups_separator = text;
        return (strlen(text) == 1 && (ispunct((unsigned char)text[0]) || text[0] == ' ')) ||
               trouble_say(t, "must be one punctuation character, such as |, or a space");
    case SSO_SET_SIGN_OUT_URL:
        break;
    }
    return set_sign_out_url(s, text, t);
}

bool sso_check(struct sso *s, const char *token, struct trouble *t) {
    const char *missing = s->proxy_count == 0     ? "--sso-proxy"
                          : s->secret.n == 0      ? "--sso-secret-file"
                          : !s->has_grant_setting ? "--sso-grant or --sso-user-grant"
                                                  : NULL;
    if (missing != NULL)
        return setting_error(t, s->proxy_count > 0 ? "sso-proxy" : "sso-secret-file",
                             "single sign-on also requires %s", missing);
    if (token == NULL)
        return setting_error(t, "sso-proxy",
                             "single sign-on requires --token-file or --token: without a server "
                             "token, a request without credentials has full access");
    if (sso_is_secret(s, span_str(token)))
        return setting_error(t, "sso-secret-file",
                             "the secret in --sso-secret-file must differ from the server token");
    s->version = hash64(buf_span(&s->secret), s->version);
    return true;
}

/* -- authentication --------------------------------------------------------------------------- */

bool sso_is_proxy(const struct sso *s, const char *peer) {
    struct ip_network client;
    if (!ip_network_parse(peer, &client))
        return false;
    for (unsigned i = 0; i < s->proxy_count; i++)
        if (ip_network_contains(&s->proxies[i], &client.address))
            return true;
    return false;
}

bool sso_is_secret(const struct sso *s, struct span text) {
    return text.n > 0 && text.n == s->secret.n && CRYPTO_memcmp(text.p, s->secret.p, text.n) == 0;
}

static void add_to_set(struct sso_grant_set *set, unsigned i) {
    set->bits[i / 64] |= UINT64_C(1) << i % 64;
}

bool sso_find_grants(const struct sso *s, struct span user, struct span groups,
                     struct sso_grant_set *ret) {
    *ret = (struct sso_grant_set){0};
    for (unsigned i = 0; i < s->grant_count; i++)
        if (s->grants[i].is_for_users && glob_match(s->grants[i].subject, user))
            add_to_set(ret, i);
    for (struct span group; next_item(&groups, s->groups_separator, &group);)
        for (unsigned i = 0; i < s->grant_count; i++)
            if (!s->grants[i].is_for_users && span_equal(group, s->grants[i].subject))
                add_to_set(ret, i);
    return sso_roles(s, ret) != 0;
}

/* -- authorization ---------------------------------------------------------------------------- */

static unsigned roles_at(const struct sso *s, const struct sso_grant_set *set, unsigned i) {
    return set->bits[i / 64] >> i % 64 & 1 ? s->grants[i].roles : 0;
}

unsigned sso_roles(const struct sso *s, const struct sso_grant_set *set) {
    unsigned roles = 0;
    for (unsigned i = 0; i < s->grant_count; i++)
        roles |= roles_at(s, set, i);
    return roles;
}

bool sso_permits(const struct sso *s, const struct sso_grant_set *set, enum action action,
                 struct span resource) {
    const unsigned roles = action_roles(action);
    for (unsigned i = 0; i < s->grant_count; i++)
        if (roles_at(s, set, i) & roles &&
            queue_patterns_match(buf_span(&s->grants[i].queues), resource))
            return true;
    return false;
}

struct span sso_queues(struct sso *s, const struct sso_grant_set *set, enum action action) {
    const struct span all = {0}, none = span_of("", 1);
    const unsigned roles = action_roles(action);
    buf_clear(&s->patterns);
    for (unsigned i = 0; i < s->grant_count; i++) {
        if (!(roles_at(s, set, i) & roles))
            continue;
        if (s->grants[i].queues.n == 0)
            return all;
        buf_add_span(&s->patterns, buf_span(&s->grants[i].queues));
    }
    return s->patterns.n > 0 ? buf_span(&s->patterns) : none;
}
