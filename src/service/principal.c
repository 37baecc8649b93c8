#include "service/principal.h"

#include "base/hash.h"
#include "engine/messages.h"
#include "engine/tokens.h"
#include "model/scope.h"
#include "net/crypto.h"
#include "service/identity.h"
#include "service/service.h"
#include "service/sso.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdlib.h>

/* -- the text of a named token: a prefix, then its id and 192 secret bits in hexadecimal ------- */

#define PREFIX "nixie_"
enum { PREFIX_BYTES = sizeof PREFIX - 1, ID_DIGITS = 16, SECRET_DIGITS = 48 };
static_assert(PREFIX_BYTES + ID_DIGITS + SECRET_DIGITS + 1 == TOKEN_TEXT_SIZE, "the parts add up");

bool token_text_is_named(struct span text) {
    return text.n == TOKEN_TEXT_SIZE - 1 && memcmp(text.p, PREFIX, PREFIX_BYTES) == 0;
}

/* Malformed digits need no check: the hash covers them. */
static uint64_t id_of(struct span text) {
    char digits[ID_DIGITS + 1] = {0};
    memcpy(digits, text.p + PREFIX_BYTES, ID_DIGITS);
    return strtoull(digits, NULL, 16);
}

static void hash_text(struct span text, uint8_t ret[static TOKEN_HASH_BYTES]) {
    int ok = EVP_Digest(text.p, text.n, ret, NULL, EVP_sha256(), NULL);
    assert(ok == 1);
}

void token_generate(struct token *t, char ret_text[static TOKEN_TEXT_SIZE]) {
    memcpy(ret_text, PREFIX, sizeof PREFIX);
    crypto_random(ID_DIGITS + SECRET_DIGITS, ret_text + PREFIX_BYTES);
    t->id = id_of(span_str(ret_text));
    hash_text(span_str(ret_text), t->hash);
}

/* -- authentication -------------------------------------------------------------------------- */

static const struct token *token_of(const struct service *s, const struct principal *p) {
    return p->kind == PRINCIPAL_NAMED_TOKEN ? engine_token(s->engine, p->credential) : NULL;
}

/* NULL once the settings have changed. */
static struct sso *sso_of(const struct service *s, const struct principal *p) {
    struct sso *sso = p->kind == PRINCIPAL_PERSON ? s->identities->sso : NULL;
    return sso != NULL && sso->version == p->credential ? sso : NULL;
}

static struct principal authenticate_named_token(struct service *s, struct span text, int64_t now) {
    const struct token *t = token_text_is_named(text) ? engine_token(s->engine, id_of(text)) : NULL;
    if (t == NULL)
        return (struct principal){0};
    uint8_t hash[TOKEN_HASH_BYTES];
    hash_text(text, hash);
    const struct principal p = {
        .kind = PRINCIPAL_NAMED_TOKEN, .credential = t->id, .expires_at = t->expires_at};
    bool is_valid =
        CRYPTO_memcmp(hash, t->hash, sizeof hash) == 0 && principal_is_valid(s, &p, now);
    return is_valid ? p : (struct principal){0};
}

struct principal authenticate_token(struct service *s, struct span text, int64_t now) {
    const struct identities *identities = s->identities;
    if (identities->token == NULL && !token_text_is_named(text))
        return (struct principal){.kind = PRINCIPAL_ANONYMOUS};
    if (identity_has_token(identities, text))
        return (struct principal){.kind = PRINCIPAL_SERVER_TOKEN, .credential = hash64(text, 0)};
    return authenticate_named_token(s, text, now);
}

struct principal authenticate_password(struct service *s, struct span name, struct span password,
                                       bool is_loopback) {
    struct principal p = {.kind = PRINCIPAL_USER,
                          .user = name,
                          .is_default_user = identity_admits_guest(s->identities)};
    if (identity_is_user(s->identities, name, password, is_loopback))
        return p;
    p = authenticate_named_token(s, password, service_system_time(s));
    return span_equal(principal_name(s, &p), name) ? p : (struct principal){0};
}

bool principal_is_valid(struct service *s, const struct principal *p, int64_t now) {
    const char *server_token = s->identities->token;
    if (p->expires_at != 0 &&
        (p->expires_at <= now || engine_session_has_ended(s->engine, p->session)))
        return false;
    if (p->expires_at != 0 && p->expires_at < s->reauthorize_at)
        s->reauthorize_at = p->expires_at;
    switch (p->kind) {
    case PRINCIPAL_NONE:
        break;
    case PRINCIPAL_ANONYMOUS:
        return server_token == NULL;
    case PRINCIPAL_SERVER_TOKEN:
        return server_token == NULL || hash64(span_str(server_token), 0) == p->credential;
    case PRINCIPAL_NAMED_TOKEN:
        return token_of(s, p) != NULL;
    case PRINCIPAL_USER:
        return identity_exists(s->identities, p->user) &&
               !(p->is_default_user && server_token != NULL);
    case PRINCIPAL_PERSON:
        return sso_of(s, p) != NULL;
    }
    return false;
}

bool principal_equal(const struct principal *a, const struct principal *b) {
    return a->kind == b->kind && a->credential == b->credential && span_equal(a->user, b->user) &&
           strcmp(a->person.name, b->person.name) == 0 &&
           memcmp(&a->person.grants, &b->person.grants, sizeof a->person.grants) == 0;
}

struct span principal_name(const struct service *s, const struct principal *p) {
    const struct token *t = token_of(s, p);
    if (t != NULL)
        return t->name;
    if (p->kind == PRINCIPAL_USER)
        return p->user;
    if (p->kind == PRINCIPAL_PERSON)
        return span_str(p->person.name);
    return span_str(p->kind == PRINCIPAL_SERVER_TOKEN ? s->identities->token_name : "anonymous");
}

/* -- authorization --------------------------------------------------------------------------- */

static bool is_unlimited(const struct principal *p) {
    return p->kind == PRINCIPAL_ANONYMOUS || p->kind == PRINCIPAL_SERVER_TOKEN;
}

bool principal_is_role_based(const struct principal *p) {
    return p->kind == PRINCIPAL_NAMED_TOKEN || p->kind == PRINCIPAL_PERSON;
}

bool principal_has_role_for(const struct service *s, const struct principal *p,
                            enum action action) {
    if (sso_of(s, p) != NULL)
        return (sso_roles(sso_of(s, p), &p->person.grants) & action_roles(action)) != 0;
    const struct token *t = token_of(s, p);
    unsigned roles = t != NULL ? t->roles : is_unlimited(p) ? ROLES_ALL : 0;
    return (roles & action_roles(action)) != 0;
}

struct span principal_queues(const struct service *s, const struct principal *p) {
    if (sso_of(s, p) != NULL)
        return sso_queues(sso_of(s, p), &p->person.grants, p->action);
    const struct span all = {0}, none = span_of("", 1);
    const struct token *t = token_of(s, p);
    return t != NULL ? t->queues : is_unlimited(p) ? all : none;
}

static bool authorize_user(struct identities *identities, struct span user, enum action action,
                           struct span resource) {
    enum right right = right_for(action);
    uint8_t text[SCOPE_VHOST_BYTES];
    struct span vhost, name;
    const struct rights *rights;
    scope_split(resource, &vhost, &name);
    if (right == RIGHT_NONE ||
        !identity_rights(identities, user, scope_vhost_plain(vhost, text), &rights))
        return false;
    return name.n == 0 ? rights == NULL : rights_allow(identities, rights, right, name);
}

bool authorize(const struct service *s, const struct principal *p, enum action action,
               struct span resource) {
    if (p->kind == PRINCIPAL_USER)
        return authorize_user(s->identities, p->user, action, resource);
    if (sso_of(s, p) != NULL)
        return sso_permits(sso_of(s, p), &p->person.grants, action, resource);
    return principal_has_role_for(s, p, action) &&
           queue_patterns_match(principal_queues(s, p), resource);
}

/* A consumer of a queue may also subscribe it to a topic, and so write to it. */
static bool may_write(const struct publisher *p, struct span queue) {
    return authorize(p->context, p->credentials, ACTION_PRODUCE, queue) ||
           authorize(p->context, p->credentials, ACTION_ROUTE_TO, queue);
}

struct publisher principal_publisher(const struct service *s, const struct principal *p) {
    return (struct publisher){.may_write = may_write, .context = s, .credentials = p};
}

bool principal_may_enter(const struct service *s, const struct principal *p, struct span vhost) {
    const struct rights *rights;
    return p->kind == PRINCIPAL_USER ? identity_rights(s->identities, p->user, vhost, &rights)
                                     : principal_has_role_for(s, p, ACTION_INSPECT);
}
