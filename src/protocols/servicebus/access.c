#include "protocols/servicebus/access.h"

#include "base/hash.h"
#include "base/mem.h"
#include "http/query.h"
#include "model/predicate/message_fields.h"
#include "protocols/servicebus/settings.h"
#include "wire/amqp1/sas.h"

#include <stdlib.h>

static const struct principal guest = {.kind = PRINCIPAL_USER,
                                       .user = {(const uint8_t *)"guest", 5}};

/* Credentials go unverified only where the client could already do everything without any. */
static bool is_unverified(const struct servicebus *sb, const struct sb_access *a) {
    const struct service *s = sb->service;
    return sb->settings->key_count == 0 && s->identities->token == NULL &&
           s->identities->user_count == 0 && (a->is_local || s->is_open) && !a->has_shown_token;
}

/* -- grants ---------------------------------------------------------------------------------- */

static uint64_t hash_of(const struct sb_key *k) {
    return hash64(k->secret, hash64(k->name, hash64(k->user, 0))) | 1;
}

static struct sb_grant grant_of_key(const struct sb_key *k) {
    return (struct sb_grant){.principal = {.kind = PRINCIPAL_USER, .user = k->user},
                             .key_hash = hash_of(k)};
}

static bool is_valid(struct servicebus *sb, const struct sb_grant *g) {
    bool has_key = g->key_hash == 0;
    for (unsigned i = 0; !has_key && i < sb->settings->key_count; i++)
        has_key = hash_of(&sb->settings->keys[i]) == g->key_hash;
    return has_key &&
           principal_is_valid(sb->service, &g->principal, service_system_time(sb->service));
}

static void remove_grant(struct sb_access *a, struct sb_grant **link) {
    struct sb_grant *g = *link;
    *link = g->next;
    a->grant_count--;
    free(g);
}

static struct span copy_to(uint8_t *to, struct span s) {
    return span_of(s.n > 0 ? memcpy(to, s.p, s.n) : to, s.n);
}

/* A renewed token replaces its predecessor. */
static bool add_grant(struct servicebus *sb, struct sb_access *a, const struct sb_grant *grant,
                      struct sb_error *error) {
    if (!is_valid(sb, grant))
        return sb_fail(error, SB_UNAUTHORIZED, "ExpiredToken: The token has expired.");
    struct sb_grant **link = &a->grants;
    while (*link != NULL &&
           !(principal_equal(&(*link)->principal, &grant->principal) &&
             (*link)->key_hash == grant->key_hash && names_match((*link)->scope, grant->scope)))
        link = &(*link)->next;
    if (*link != NULL)
        remove_grant(a, link);
    if (a->grant_count == SB_GRANTS_MAX)
        return sb_fail(error, SB_QUOTA_EXCEEDED, "A connection may hold at most %d tokens.",
                       SB_GRANTS_MAX);
    struct sb_grant *g = mem_alloc(sizeof *g + grant->scope.n + grant->principal.user.n);
    *g = *grant;
    g->scope = copy_to((uint8_t *)(g + 1), grant->scope);
    g->principal.user = copy_to((uint8_t *)(g + 1) + g->scope.n, grant->principal.user);
    g->next = a->grants;
    a->grants = g;
    a->grant_count++;
    return true;
}

bool sb_access_renew(struct servicebus *sb, struct sb_access *a) {
    bool is_revoked = false;
    for (struct sb_grant **link = &a->grants; *link != NULL;) {
        int64_t expires_at = (*link)->principal.expires_at;
        if (is_valid(sb, *link)) {
            link = &(*link)->next;
            continue;
        }
        is_revoked |= expires_at == 0 || expires_at > service_system_time(sb->service);
        remove_grant(a, link);
    }
    return is_revoked;
}

void sb_access_release(struct sb_access *a) {
    while (a->grants != NULL)
        remove_grant(a, &a->grants);
}

/* -- authentication -------------------------------------------------------------------------- */

static struct sb_grant grant_of_token(struct servicebus *sb, struct sb_access *a,
                                      struct span text) {
    a->has_shown_token |= token_text_is_named(text);
    const struct principal p =
        authenticate_token(sb->service, text, service_system_time(sb->service));
    return (struct sb_grant){.principal =
                                 p.kind != PRINCIPAL_ANONYMOUS ? p : (struct principal){0}};
}

/* Several keys may share a name, like a policy's primary and secondary key. */
static const struct sb_key *find_signer(const struct sb_settings *s, const struct sas_token *t,
                                        struct span name, struct span signature) {
    const struct sb_key *found = NULL;
    struct buf expected;
    buf_init(&expected, SIZE_MAX);
    for (unsigned i = 0; found == NULL && i < s->key_count; i++) {
        if (!span_equal(s->keys[i].name, name))
            continue;
        buf_clear(&expected);
        sas_sign(s->keys[i].secret, t->resource, t->expiry, &expected);
        if (sas_secret_equal(buf_span(&expected), signature))
            found = &s->keys[i];
    }
    buf_release(&expected);
    return found;
}

/* `memory` has room for all fields, so earlier results stay valid. Malformed text becomes empty. */
static struct span decode(struct span text, bool plus_is_blank, struct buf *memory) {
    size_t start = memory->n;
    bool is_good = percent_decode(text, plus_is_blank, memory);
    return span_of(memory->p + start, is_good ? memory->n - start : 0);
}

/* A signed resource always begins with a host, but may lack the scheme. */
static struct span signed_path(struct span resource) {
    const uint8_t *slash = memchr(resource.p, '/', resource.n);
    if (slash == NULL)
        return span_of(NULL, 0);
    bool has_scheme = slash > resource.p && slash[-1] == ':';
    return sb_address_path(has_scheme ? resource
                                      : span_of(slash, resource.n - (size_t)(slash - resource.p)));
}

/* The signature may also be a token, which lets a connection string carry one. */
static struct sb_grant grant_of_signature(struct servicebus *sb, struct sb_access *a,
                                          const struct sas_token *t, struct buf *memory) {
    (void)buf_reserve(memory, SAS_TOKEN_BYTES_MAX);
    struct span resource = decode(t->resource, true, memory),
                signature = decode(t->signature, false, memory);
    const struct sb_key *key =
        find_signer(sb->settings, t, decode(t->key_name, true, memory), signature);
    if (resource.n == 0)
        return (struct sb_grant){0};
    struct sb_grant g = key != NULL ? grant_of_key(key) : grant_of_token(sb, a, signature);
    g.scope = signed_path(resource);
    if (g.principal.expires_at == 0 || t->expires_at < g.principal.expires_at)
        g.principal.expires_at = t->expires_at > 0 ? t->expires_at : 1;
    return g;
}

bool sb_access_add_token(struct servicebus *sb, struct sb_access *a, struct span token,
                         struct span path, struct sb_error *error) {
    struct buf memory;
    struct sas_token sas;
    buf_init(&memory, SIZE_MAX);
    const struct sb_grant g = sas_token_read(token, &sas) ? grant_of_signature(sb, a, &sas, &memory)
                                                          : grant_of_token(sb, a, token);
    bool is_good;
    if (g.principal.kind == PRINCIPAL_NONE)
        is_good =
            is_unverified(sb, a) ||
            sb_fail(
                error, SB_UNAUTHORIZED,
                "InvalidSignature: The token matches no --servicebus-key and no token of this server.");
    else if (!sb_path_covers(g.scope, path))
        is_good = sb_fail(error, SB_UNAUTHORIZED,
                          "InvalidAudience: The token does not cover '%.*s'.", SB_TEXT(path));
    else
        is_good = add_grant(sb, a, &g, error);
    buf_release(&memory);
    return is_good;
}

bool sb_access_add_password(struct servicebus *sb, struct sb_access *a, struct span name,
                            struct span password) {
    a->has_shown_token |= token_text_is_named(password);
    struct sb_grant g = {.principal =
                             authenticate_password(sb->service, name, password, a->is_local)};
    for (unsigned i = 0; i < sb->settings->key_count; i++) {
        const struct sb_key *k = &sb->settings->keys[i];
        if (span_equal(k->name, name) && sas_secret_equal(k->secret, password))
            g = grant_of_key(k);
    }
    struct sb_error ignored = {0};
    return g.principal.kind != PRINCIPAL_NONE ? add_grant(sb, a, &g, &ignored)
                                              : is_unverified(sb, a);
}

/* -- authorization --------------------------------------------------------------------------- */

struct span sb_access_name(const struct servicebus *sb, const struct sb_access *a) {
    if (a->grants != NULL)
        return principal_name(sb->service, &a->grants->principal);
    return is_unverified(sb, a) ? guest.user : span_str("");
}

bool sb_access_is_authenticated(const struct servicebus *sb, const struct sb_access *a) {
    return a->grants != NULL || is_unverified(sb, a);
}

const struct principal *sb_access_find(const struct servicebus *sb, const struct sb_access *a,
                                       enum action action, const struct sb_entity *entity) {
    for (const struct sb_grant *g = a->grants; g != NULL; g = g->next)
        if (sb_path_covers(g->scope, entity->path) &&
            authorize(sb->service, &g->principal, action, entity->name))
            return &g->principal;
    return is_unverified(sb, a) && authorize(sb->service, &guest, action, entity->name) ? &guest
                                                                                        : NULL;
}

bool sb_access_require(const struct servicebus *sb, const struct sb_access *a, enum action action,
                       const struct sb_entity *entity, struct sb_error *error) {
    const char *claim = action == ACTION_PRODUCE   ? "The 'Send' claim"
                        : action == ACTION_CONSUME ? "The 'Listen' claim"
                        : action == ACTION_INSPECT ? "A claim"
                                                   : "The 'Manage' claim";
    if (sb_access_find(sb, a, action, entity) == NULL)
        return sb_fail(error, SB_UNAUTHORIZED, "Unauthorized access. %s is required for '%.*s'.",
                       claim, SB_TEXT(entity->path));
    return entity->kind != SB_NO_ENTITY || sb_fail_not_found(error, entity->path);
}
