/* One admin request, from authentication to its reply. Loop thread. */
#pragma once

#include "base/arena.h"
#include "http/response.h"
#include "protocols/servicebus/access.h"
#include "protocols/servicebus/admin/target.h"

struct admin_call {
    struct servicebus *sb;
    const struct request *request;
    struct reply *reply;
    bool is_tls;
    struct admin_target target;
    struct sb_access access;
    struct arena arena;
    struct sb_error error;
    bool is_dry_run;  /* of a PUT that creates an entity or a rule */
    bool comes_again; /* nothing was done yet: repeat the request in the next turn */

    /* The target's names as the engine stores them, or would store them. Permissions refer to these. */
    enum sb_entity_kind kind; /* of the queue or topic */
    struct span entity;
    struct span queue; /* of the subscription */
};

/* Sets `kind`, `entity` and `queue`. */
bool admin_resolve(struct admin_call *c) MUST_CHECK;
/* The queue of the topic's subscription, as stored if it exists. It lives in the arena. */
struct span admin_subscription_queue(struct admin_call *c, struct span subscription);

/* The token already covers the request's path, so these test only the principal's permission. */
const struct principal *admin_find(const struct admin_call *c, enum action action,
                                   struct span resource);
bool admin_require(struct admin_call *c, enum action action, struct span resource) MUST_CHECK;
/* Adds the token in a header, which is "Bearer TOKEN" or a shared access signature. */
bool admin_add_token(struct admin_call *c, struct span header, struct span path,
                     struct sb_error *error) MUST_CHECK;

/* Each writes the reply, or sets the error and returns false. */
bool admin_get(struct admin_call *c) MUST_CHECK;
bool admin_put(struct admin_call *c) MUST_CHECK;
bool admin_check_put(struct admin_call *c) MUST_CHECK;
bool admin_delete(struct admin_call *c) MUST_CHECK;
/* The reply of admin_get, without a check of permissions. */
bool admin_describe(struct admin_call *c) MUST_CHECK;
