/* Authenticates access keys, and authorizes SQS operations (service/principal.h). Loop thread. */
#pragma once

#include "protocols/sqs/call.h"
#include "protocols/sqs/settings.h"
#include "service/identity.h"

bool access_has_keys(const struct sqs *s);
/* With keys: true when one of them signed the request, and c->principal is set; else the call failed. Of a head whose body
 * is yet to come it says what can be known by then. */
bool access_is_signed(struct call *c);

bool access_allows(const struct call *c, enum action action, struct span queue);
/* Fails the call with AccessDenied unless the action is authorized. Pass the name that goes to the engine, never a
 * request member, and check before reporting whether the queue exists. */
bool access_require(struct call *c, enum action action, struct span queue) MUST_CHECK;
/* True when permissions limit the user to some queues. */
bool access_is_restricted(const struct call *c);

/* Identifies the key or token of a request that may outlive the settings which authenticated it. */
struct credential {
    struct principal principal;
    uint8_t key_id[SQS_KEY_ID_MAX];
    size_t key_id_bytes;
    uint64_t secret_hash;
};
void access_save(const struct call *c, struct credential *ret);
/* Authenticates and authorizes a waiting call against the current settings. False: the call failed. */
bool access_recheck(struct call *c, const struct credential *saved) MUST_CHECK;
