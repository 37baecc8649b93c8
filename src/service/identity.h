/* The credentials in the settings: the server token, and users with permissions for each vhost. They
 * are collected, sorted once, and then only read. Names, passwords and expressions are borrowed. Front
 * ends check access through service/principal.h. Loop thread. */
#pragma once

#include "base/err.h"
#include "model/access.h"
#include "model/expression.h"

#include <stdbool.h>

/* `password` is as it is, or hashed as RabbitMQ's definitions have it: the base64 of four bytes of salt and
 * the digest of salt and password. */
struct user {
    struct span name, password;
    bool is_hashed;
    bool is_bounded; /* may do nothing that no permission says */
};

/* What a user may do in a vhost: expressions (model/expression.h), well-formed, that are looked for in
 * names; an empty one is found in the empty name only. */
struct permission {
    struct span user, vhost, configure, write, read;
};

struct rights;
struct sso;

struct identities {
    const char *token;      /* NULL: everybody is welcome where it would be asked for */
    const char *token_name; /* who its holders are, unless they say so themselves */
    struct sso *sso;        /* service/sso.h; owned. NULL: single sign-on is off */
    struct user *users;     /* without these and a token: guest:guest, from this machine only */
    unsigned user_count;
    /* A user that none is of may do everything, unless it is bounded; else what they say, in the vhosts
     * that they name. */
    struct permission *permissions;
    unsigned permission_count;
    struct rights *rights; /* what each permission says, once it was needed */
    struct expression_memory memory;
};

/* -- at the start ---------------------------------------------------------------------------- */

/* False: there are LIMIT_AMQP_USERS, LIMIT_AMQP_PERMISSIONS. */
bool identities_add_user(struct identities *i, const struct user *u) MUST_CHECK;
bool identities_add_permission(struct identities *i, const struct permission *p) MUST_CHECK;
/* In order of their names; permissions by user, then vhost. Before anything is looked up. */
void identities_sort(struct identities *i);
void identities_release(struct identities *i);

/* -- who is it? ------------------------------------------------------------------------------ */

/* True when that is the server token. */
bool identity_has_token(const struct identities *i, struct span given);
/* True if local clients can log in as guest:guest. */
bool identity_admits_guest(const struct identities *i);
/* True when there is such a user with that password. is_near: the user is on this machine. */
bool identity_is_user(const struct identities *i, struct span name, struct span password,
                      bool is_near);
/* There is a user of that name; guest, when there are none. */
bool identity_exists(const struct identities *i, struct span name);

/* -- what may they do? ----------------------------------------------------------------------- */

enum right { RIGHT_NONE = 0, RIGHT_CONFIGURE = 1, RIGHT_WRITE = 2, RIGHT_READ = 4, RIGHT_ANY = 7 };

/* The right that lets a user perform the action. */
enum right right_for(enum action action);

/* Sets *ret_rights to what the user may do in the vhost (NULL: everything); false: not go there. */
bool identity_rights(struct identities *i, struct span user, struct span vhost,
                     const struct rights **ret_rights) MUST_CHECK;
/* True when they are rights to do (one of) that with what has this name. */
bool rights_allow(struct identities *i, const struct rights *r, enum right right, struct span name);
