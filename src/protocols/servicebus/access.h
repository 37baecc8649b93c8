/* Credentials (src/service/README.md#service-bus). Each becomes a grant: a principal of the one access
 * model, limited to a path and a lifetime. A connection may hold several. Loop thread. */
#pragma once

#include "protocols/servicebus/address.h"
#include "protocols/servicebus/state.h"
#include "service/principal.h"

#define SB_GRANTS_MAX 1000 /* of one connection */

struct sb_grant {
    struct sb_grant *next;
    struct principal principal; /* its expiry includes the token's */
    struct span scope;          /* a path */
    uint64_t key_hash;          /* identifies the shared access key; 0 without one */
};

/* The credentials of a connection or request. Zeroed, then `is_local` is set. */
struct sb_access {
    struct sb_grant *grants;
    unsigned grant_count;
    bool is_local;
    bool has_shown_token; /* a named token also limits a client on a server that verifies nothing */
};

void sb_access_release(struct sb_access *a);

/* Adds the grant of a shared access signature, a named token or the server token. It must cover `path`. */
bool sb_access_add_token(struct servicebus *sb, struct sb_access *a, struct span token,
                         struct span path, struct sb_error *error) MUST_CHECK;
/* The same for a key's name and value, a user's name and password, or a named token and its name. */
bool sb_access_add_password(struct servicebus *sb, struct sb_access *a, struct span name,
                            struct span password) MUST_CHECK;
/* Removes the grants that are no longer valid. True if one of them was revoked, not merely expired. */
bool sb_access_renew(struct servicebus *sb, struct sb_access *a);

/* The name of the newest credential, or empty. */
struct span sb_access_name(const struct servicebus *sb, const struct sb_access *a);
bool sb_access_is_authenticated(const struct servicebus *sb, const struct sb_access *a);
/* The principal that may perform the action on the entity, or NULL. Valid until the grants change. */
const struct principal *sb_access_find(const struct servicebus *sb, const struct sb_access *a,
                                       enum action action, const struct sb_entity *entity);
/* Fails with SB_UNAUTHORIZED, and after that with SB_NOT_FOUND for a missing entity. */
bool sb_access_require(const struct servicebus *sb, const struct sb_access *a, enum action action,
                       const struct sb_entity *entity, struct sb_error *error) MUST_CHECK;
