/* The OAuth 2.0 client (RFC 6749) of all methods, and the method `oauth2` (docs/sources/credentials.md#oauth-20). A function that
 * returns false or NULL has called credential_fail(). One thread at a time. */
#pragma once

#include "credentials/method.h"

extern const struct credential_method oauth2_method;

/* Unused members are NULL. */
struct oauth2_client {
    const char *server; /* for errors */
    const char *token_url, *ca_option;
    const char *id, *secret;
    const char *assertion; /* a JSON Web Token instead of the secret (RFC 7523) */
    const char *scope, *audience;
    bool uses_basic; /* the id and the secret are sent in a header instead of the form */
};

/* Sets f->result with the client credentials grant. */
bool oauth2_grant(struct credential_fetch *f, const struct oauth2_client *client);
/* Sets f->result from the reply to any request for a token. */
bool oauth2_request(struct credential_fetch *f, const struct credential_request *request);
/* Returns the header that authenticates a client. */
const char *oauth2_basic_header(struct credential_fetch *f, const char *id, const char *secret);
/* Requires an HTTP URL without credentials. With `requires_tls`, plain HTTP is accepted only on loopback. `name` begins
 * the error: "the option oauth2-issuer". */
bool oauth2_check_url(struct credential_fetch *f, const char *name, const char *url,
                      bool requires_tls);

/* The parsers, which do no I/O. The reply may be NULL. */
bool oauth2_read_token(struct credential_fetch *f, const char *server, const struct json *reply);
const char *oauth2_read_discovery(struct credential_fetch *f, const struct json *reply,
                                  bool requires_tls);
