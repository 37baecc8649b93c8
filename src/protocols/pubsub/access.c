/* Authentication, authorization, and the status codes for the engine's errors. */
#include "protocols/pubsub/transport.h"

#include "http/origin.h"
#include "net/refusals.h"
#include "service/identity.h"

enum grpc_code rpc_authenticate(struct service *s, const struct request *head,
                                struct principal *ret_principal, const char **ret_text) {
    const struct origin_rules rules = {.asks_for_token = s->identities->token != NULL,
                                       .names = s->names};
    struct request_failure failure;
    if (!origin_is_good(&rules, head, &failure)) {
        *ret_text = failure.detail;
        return failure.status == 400 ? GRPC_INVALID_ARGUMENT : GRPC_PERMISSION_DENIED;
    }
    struct span token = bearer_token(head);
    *ret_principal = authenticate_token(s, token, service_system_time(s));
    *ret_text = token.n > 0
                    ? "the access token is not a valid Nixie token, has expired, or was revoked"
                    : "this server requires a Nixie token as the OAuth 2.0 access token "
                      "(authorization: Bearer TOKEN). SDKs send none while PUBSUB_EMULATOR_HOST "
                      "is set: set the endpoint and the credentials in the client instead";
    return ret_principal->kind != PRINCIPAL_NONE ? GRPC_OK : GRPC_UNAUTHENTICATED;
}

bool rpc_authorize(struct rpc *r, enum action action, struct span resource) {
    return authorize(r->service, &r->principal, action, resource) ||
           rpc_fail(r, GRPC_PERMISSION_DENIED, "the token does not permit %s on %.*s",
                    strrchr(r->method->path, '/') + 1,
                    RPC_SPAN(resource.n > 0 ? resource : span_str("the whole server")));
}

struct act rpc_act(const struct rpc *r) {
    return (struct act){.actor = principal_name(r->service, &r->principal)};
}

/* The SDKs retry RESOURCE_EXHAUSTED, ABORTED, INTERNAL and UNAVAILABLE, so a permanent error must not map to them. */
static enum grpc_code code_of(enum err e) {
    switch (e) {
    case OK:
        return GRPC_OK;
    case ERR_INVALID:
    case ERR_TOO_LARGE:
    case ERR_STALE_LEASE:
        return GRPC_INVALID_ARGUMENT;
    case ERR_NO_QUEUE:
    case ERR_NO_MESSAGE:
    case ERR_NO_GROUP:
    case ERR_NO_JOB:
    case ERR_NO_VHOST:
    case ERR_NO_EXCHANGE:
    case ERR_NO_POLICY:
    case ERR_NO_HOME:
        return GRPC_NOT_FOUND;
    case ERR_WRONG_STATE:
    case ERR_NOT_EMPTY:
    case ERR_REDRIVE_LIMIT:
    case ERR_TARGET_CYCLE:
    case ERR_TARGET_REFUSED:
    case ERR_IN_USE:
    case ERR_REFUSED:
    case ERR_EDITED:
    case ERR_PUSH_QUEUE:
    case ERR_OLD_NODE:
        return GRPC_FAILED_PRECONDITION;
    case ERR_QUEUE_FULL:
    case ERR_TOO_MANY_QUEUES:
    case ERR_TOO_MANY_JOBS:
    case ERR_TOO_MANY_EXCHANGES:
    case ERR_TOO_MANY_BINDINGS:
    case ERR_TOO_MANY_KEYS:
    case ERR_DISK_FULL:
    case ERR_MEMORY_FULL:
        return GRPC_RESOURCE_EXHAUSTED;
    case ERR_UNCACHED:
    case ERR_IO:
    case ERR_CORRUPT:
    case ERR_LOCKED:
    case ERR_VERSION:
        break;
    }
    return GRPC_INTERNAL;
}

bool rpc_check(struct rpc *r, enum err e) {
    if (e == OK)
        return true;
    refusal_note_error(r->service->loop, e, r->peer);
    return rpc_fail(r, code_of(e), "%s", err_text(e));
}
