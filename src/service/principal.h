/* Authentication and authorization for all protocols. A front end turns a credential into a principal,
 * and calls authorize() for each queue or topic that an operation reads or writes.
 *
 * A principal is a small value that names its credential and holds no permissions. They are looked up
 * at each check, so a copy stays safe across a revocation or a reload. A front end that keeps one for
 * a stream, poll or connection tests principal_is_valid() in its `reauthorize` hook. Loop thread. */
#pragma once

#include "base/limits.h"
#include "model/access.h"

struct publisher;
struct service;

enum principal_kind {
    PRINCIPAL_NONE,         /* not authenticated: may do nothing */
    PRINCIPAL_ANONYMOUS,    /* on a server without a token: may do everything */
    PRINCIPAL_SERVER_TOKEN, /* the `token` setting: may do everything */
    PRINCIPAL_NAMED_TOKEN,  /* limited by roles and queue patterns */
    PRINCIPAL_USER,         /* by password or access key: limited by its permissions */
    PRINCIPAL_PERSON,       /* by single sign-on: limited by the grants of its groups */
};

/* Indexes of the grants in service/sso.h. */
#define SSO_GRANTS_MAX 256
struct sso_grant_set {
    uint64_t bits[SSO_GRANTS_MAX / 64];
};

struct principal {
    enum principal_kind kind;
    bool is_default_user; /* logged in as guest:guest, so only its address admitted it */
    uint64_t credential;  /* a named token's id, or a fingerprint of the settings that admit it */
    int64_t expires_at;   /* 0: never */
    uint64_t session;     /* the id of its console session, or 0 */
    struct span user;     /* of PRINCIPAL_USER; borrowed */
    enum action action;   /* of the current request; a person's queues depend on it */
    struct {
        char name[LIMIT_ACTOR + 1];
        struct sso_grant_set grants;
    } person;
};

/* -- authentication: a failure returns PRINCIPAL_NONE ----------------------------------------- */

/* `text` is the server token or a named token, and is empty if the client sent none. */
struct principal authenticate_token(struct service *s, struct span text, int64_t now);
/* Accepts a user and its password, or a named token as the password of its name. */
struct principal authenticate_password(struct service *s, struct span name, struct span password,
                                       bool is_loopback);
/* False once the credential is revoked, expired or removed from the settings. Otherwise schedules the
 * `reauthorize` hooks for its expiry. */
bool principal_is_valid(struct service *s, const struct principal *p, int64_t now);
bool principal_equal(const struct principal *a, const struct principal *b);
/* The authenticated name. Like the patterns below, it is valid until the end of the request. */
struct span principal_name(const struct service *s, const struct principal *p);

/* -- authorization --------------------------------------------------------------------------- */

/* As a resource: all queues, present and future. */
#define WHOLE_SERVER ((struct span){0})

/* `resource` is the scoped name (model/scope.h) of a queue or topic, which need not exist. */
bool authorize(const struct service *s, const struct principal *p, enum action action,
               struct span resource) MUST_CHECK;
/* For struct publish. It borrows `p`. */
struct publisher principal_publisher(const struct service *s, const struct principal *p);
/* True if a token's roles permit the action on at least some queues. */
bool principal_has_role_for(const struct service *s, const struct principal *p, enum action action);
/* True for named tokens and people, who are limited by roles and queue patterns. */
bool principal_is_role_based(const struct principal *p);
/* The patterns of the queues on which `p->action` is permitted, for filtering lists. */
struct span principal_queues(const struct service *s, const struct principal *p);
bool principal_may_enter(const struct service *s, const struct principal *p, struct span vhost);

/* -- new tokens ------------------------------------------------------------------------------ */

#define TOKEN_TEXT_SIZE 71
/* Generates a token's text, and sets its id and hash. */
void token_generate(struct token *t, char ret_text[static TOKEN_TEXT_SIZE]);
/* True if the text has the form of a named token. */
bool token_text_is_named(struct span text);
