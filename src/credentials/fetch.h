/* One attempt to obtain a credential: its inputs, its HTTP requests and its result. Every string and reply that these
 * functions return belongs to the attempt, and is erased when it ends. One thread at a time. */
#pragma once

#include "credentials/provider.h"

#define CREDENTIAL_REPLY_BYTES_MAX (128 * 1024)
#define CREDENTIAL_HEADERS_MAX 8

struct credential_fetch {
    const struct credential_config *config;
    const char *origin; /* static; set it before the first request: "instance metadata" */
    struct {
        struct span token, key_id, secret,
            quota_project; /* the provider validates and copies them */
        int64_t
            lifetime_ms; /* from now; TIME_NEVER if it does not expire; 0 or less: for one use */
    } result;
    int64_t server_now; /* the Date header of the last reply, or this machine's time */
    int64_t wait_ms;    /* that a Retry-After header has asked for, or 0 */
    char error[CREDENTIAL_ERROR_MAX];

    /* Private. */
    const atomic_bool *stopping;
    struct credential_block *blocks;
};

/* `stopping` may be NULL if no request is made. */
void credential_fetch_init(struct credential_fetch *f, const struct credential_config *config,
                           const atomic_bool *stopping);
void credential_fetch_release(struct credential_fetch *f);

/* Sets the error, and returns false. An argument may be the previous error, but never text from a reply. */
bool credential_fail(struct credential_fetch *f, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Keeps a value out of credential_fail_reply(). Call it for intermediate tokens and for secrets from the environment. */
void credential_hide(struct credential_fetch *f, struct span value);
/* True if the result has a credential that fits a header. The provider checks this after fetch(). */
bool credential_result_is_valid(struct credential_fetch *f);

/* -- inputs ---------------------------------------------------------------------------------- */

/* The option PREFIX + name, or NULL. */
const char *credential_option(const struct credential_config *config, const char *name);
/* A variable of the server's environment, without the byte order mark and surrounding white space that it may have
 * inherited from a file. Empty if it is unset. */
struct span credential_env_text(const char *name);
/* The same as a string; NULL if it is empty. */
const char *credential_env(struct credential_fetch *f, const char *name);
/* The hidden value of the secret that an option names; the option must be set. NULL after credential_fail(). */
const char *credential_secret(struct credential_fetch *f, const char *option);
/* The hidden content of a file of at most 64 KiB, without a byte order mark and surrounding white space. `setting` names
 * the origin of the path in errors: "AWS_WEB_IDENTITY_TOKEN_FILE". NULL after credential_fail(). */
const char *credential_file(struct credential_fetch *f, const char *setting, const char *path);

/* -- texts ----------------------------------------------------------------------------------- */

/* A copy with a NUL after it. */
struct span credential_keep(struct credential_fetch *f, struct span bytes);
/* The same of a buffer, which it erases and releases. */
const char *credential_keep_buffer(struct credential_fetch *f, struct buf *b);
const char *credential_printf(struct credential_fetch *f, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Encodes names and values as a form or query. A NULL name ends the list; a pair with a NULL value is left out. */
const char *credential_form(struct credential_fetch *f, const char *const *pairs);
/* NULL, without an error, if the text is not JSON. */
const struct json *credential_json(struct credential_fetch *f, struct span text);
/* The milliseconds from `server_now` until a time in RFC 3339 format. False, without an error, if it is invalid. */
bool credential_time_left(const struct credential_fetch *f, struct span text, int64_t *ret_ms);

/* -- HTTP ------------------------------------------------------------------------------------ */

struct credential_request {
    const char *server; /* for errors: "STS" */
    const char *method; /* NULL: POST if there is a body, otherwise GET */
    const char *url;
    const char *headers[CREDENTIAL_HEADERS_MAX]; /* "Name: value"; NULL entries are left out */
    const char *body; /* a form, unless a header gives another Content-Type; or NULL */
    const char *
        ca_option; /* a secret option with CA certificates that replace the system's if it is set; or NULL */
    bool
        is_metadata; /* a service of this machine, which has short time limits and is never proxied */
};

struct credential_reply {
    long status;
    struct span body;        /* followed by a NUL */
    const struct json *json; /* NULL unless the body is JSON */
};

/* Makes a request with verified TLS and without redirects. True if there is a reply, whatever its status. */
bool credential_http(struct credential_fetch *f, const struct credential_request *request,
                     struct credential_reply *ret);
/* The same, but a status other than 200 fails as in credential_fail_reply(). */
bool credential_http_ok(struct credential_fetch *f, const struct credential_request *request,
                        struct credential_reply *ret);
/* Fails with the status, and with the code and the first line of the message of an OAuth2, Google, Azure or AWS error.
 * No other part of the body is quoted. */
bool credential_fail_reply(struct credential_fetch *f, const char *server,
                           const struct credential_reply *reply);
