/* The policy extension `push` (docs/guides/webhooks.md): validation, defaults and the masking of its secrets. `extensions` is the
 * stored form of model/policy/policy_extensions.h. Pure functions; any thread. */
#pragma once

#include "model/policy/policy.h"

#define PUSH_URL_MAX 2048
#define PUSH_SECRETS_MAX 3
#define PUSH_HEADER_VALUE_MAX 8192
#define PUSH_SECRET_PREFIX "whsec_"
#define PUSH_MASK "***"
#define PUSH_GONE_REASON "the push endpoint answered 410 Gone"

enum push_format {
    PUSH_RAW,
    /* These follow Pub/Sub's rules for responses. */
    PUSH_PUBSUB,           /* a JSON envelope */
    PUSH_PUBSUB_UNWRAPPED, /* the payload, with attributes and metadata as headers */
    PUSH_PUBSUB_PAYLOAD,   /* only the payload */
};
const char *push_format_name(enum push_format format);

/* Borrows from the JSON. Each secret and header value is a string, or an object that names a secret. */
struct push_policy {
    struct span url;
    enum push_format format;
    int64_t timeout_ms;
    bool is_external;                                       /* the endpoint is somebody else's */
    const struct json *secrets, *headers, *forward_headers; /* may be NULL */
};
/* The result is only valid if no error is added. */
struct push_policy push_policy_read(const struct json *push, struct field_errors *errors);
void push_policy_check(const struct json *push, struct field_errors *errors);
bool push_policy_names_secrets(const struct push_policy *p);
/* True if the member `push` (may be NULL) has a signing secret or a header. */
bool push_has_credentials(const struct json *push);
bool push_is_external(const struct json *push); /* accepts NULL */

/* Parses the extensions, or returns NULL if they have no member `push`. The caller frees the result. */
struct json *push_policy_parse(struct span extensions);

/* If `document` sets `push`, gives webhook defaults to the members that it omits and that have their general default. No server
 * default applies then. */
void push_policy_apply_defaults(const struct json *document, struct policy *p);
struct effective_policy;
/* Recognizes those defaults by their values, because a policy is stored and read back with all its members. */
void push_policy_compile(struct effective_policy *p);

/* Returns the extensions with inline secrets masked; `storage` may hold the result. `hides_path` also masks the URL's path
 * and query. */
struct span push_policy_mask(struct span extensions, bool hides_path, struct buf *storage);
/* The reverse, with the values of `current`. Adds an error for a mask without a value, or if the URL's origin changes. */
struct span push_policy_unmask(struct span extensions, struct span current, struct buf *storage,
                               struct field_errors *errors);
/* Returns NULL, or a static description that begins with a verb. */
const char *push_url_error(struct span url);
/* The scheme, host and port, as written. */
struct span push_url_origin(struct span url);

struct push_key {
    uint8_t bytes[64];
    size_t count;
};
bool push_key_parse(struct span secret, struct push_key *ret);

/* False for an invalid name, and for one that the transport or the signature uses. */
bool push_header_name_is_allowed(struct span name);
bool push_header_value_is_valid(struct span value);
