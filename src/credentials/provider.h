/* Obtains and renews the short-lived credential of one source, schema registry or cluster connection
 * (docs/sources/credentials.md). Any thread.
 *
 * 1. A provider does nothing until its credential is first requested. Its own thread then makes all requests.
 * 2. While it holds a valid credential, no caller waits for a renewal, and a failed renewal changes only the state.
 * 3. A credential is obtained for a destination, so that the machine's identity reaches only permitted hosts.
 * 4. Neither an error text nor the state contains a credential. */
#pragma once

#include "base/json.h"

#include <stdatomic.h>

#define CREDENTIAL_ERROR_MAX 512 /* with its NUL */

struct credential_method;
struct credential_provider;

struct credential_config {
    const char *owner;          /* for the log: "source orders" */
    const char *url;            /* of the service, such as kafka+ssl://b1:9098,b2:9098 */
    const struct json *options; /* an object of strings, or NULL */
    const char *prefix;         /* before the name of each option: "schema-registry-", or NULL */
    /* The options come from the operator's own file. Secrets are then values instead of names, and the setting
     * `ambient-credentials` is not required. */
    bool is_from_operator;
};

/* The strings are visible ASCII, or NULL. */
struct credential {
    char *token;           /* a bearer token, or the session token of an AWS key */
    char *key_id, *secret; /* AWS */
    char *quota_project;   /* Google */
    int64_t expires_at;    /* on this machine's wall clock; TIME_NEVER if it does not expire */
    uint64_t generation;   /* counts the provider's credentials from 1 */
};

/* Erases and frees the strings. Accepts a zeroed credential. */
void credential_release(struct credential *c);

/* Copies the configuration, and does no I/O. */
struct credential_provider *credential_provider_new(const struct credential_method *method,
                                                    const struct credential_config *config);
/* Adds a reference. Accepts NULL. */
struct credential_provider *credential_provider_share(struct credential_provider *p);
/* Drops a reference. The last one cancels a running request and joins the thread. Accepts NULL. */
void credential_provider_free(struct credential_provider *p);

const struct credential_method *credential_provider_method(const struct credential_provider *p);
const struct credential_config *credential_provider_config(const struct credential_provider *p);

/* Validates the options, and that the server permits the method. No I/O. */
bool credential_provider_check(const struct credential_provider *p,
                               char error[static CREDENTIAL_ERROR_MAX]);
/* True if the credential may be sent to every host of the URL. The schemes https, amqps, sqs, pubsub, servicebus and
 * those that end in +ssl count as TLS. No I/O. */
bool credential_provider_allows(const struct credential_provider *p, const char *url,
                                char error[static CREDENTIAL_ERROR_MAX]);

/* Copies the credential, to be sent to `url` only. Without a valid one, it waits for the running attempt or until
 * *stopping; between attempts it fails at once with the last error. */
bool credential_get(struct credential_provider *p, const char *url, const atomic_bool *stopping,
                    struct credential *ret, char error[static CREDENTIAL_ERROR_MAX]);
/* The same without waiting. The error is empty while the first attempt runs. */
bool credential_peek(struct credential_provider *p, const char *url, struct credential *ret,
                     char error[static CREDENTIAL_ERROR_MAX]);
/* The same without causing an attempt. */
bool credential_latest(struct credential_provider *p, const char *url, struct credential *ret,
                       char error[static CREDENTIAL_ERROR_MAX]);
/* The generation of the latest credential, or 0. It is cheap enough to poll. */
uint64_t credential_generation(struct credential_provider *p);
/* Reports that the service refused a credential. If it is still the current one, it is replaced: the next
 * credential_get() waits for one attempt. Repeated refusals cause renewals with backoff. */
void credential_refused(struct credential_provider *p, uint64_t generation);
/* Overwrites quotations of the current and the previous token in a service's error text. `p` may be NULL. */
void credential_redact(struct credential_provider *p, char *text);

/* Is called on the provider's thread after each attempt, and may call credential_latest(). */
struct credential_listener {
    void (*notify)(struct credential_listener *listener);
    struct credential_listener *next;
};
void credential_listen(struct credential_provider *p, struct credential_listener *listener);
/* Waits for a running notification. */
void credential_unlisten(struct credential_provider *p, struct credential_listener *listener);

struct credential_state {
    const char *method; /* static, like `origin` */
    const char *origin; /* "web identity"; NULL before the first attempt */
    int64_t expires_at; /* 0: there is no credential; TIME_NEVER: it does not expire */
    bool is_valid;      /* there is one, and it has not expired */
    int64_t renewed_at, failing_since; /* or 0 */
    uint64_t renewals, failures;
    char error[CREDENTIAL_ERROR_MAX]; /* of the last attempt, in UTF-8; empty if it succeeded */
};
void credential_provider_state(struct credential_provider *p, struct credential_state *ret);
