/* Reads Google's credential files, without I/O. The results point into the JSON or belong to the attempt. A function that
 * returns false or NULL has called credential_fail(). One thread at a time. */
#pragma once

#include "credentials/fetch.h"

enum google_login { GOOGLE_SERVICE_ACCOUNT, GOOGLE_AUTHORIZED_USER, GOOGLE_EXTERNAL_ACCOUNT };

struct google_file {
    enum google_login login;
    const struct json *account; /* has the members that its kind of login requires */
    const char *token_url;
    const char *impersonation_url; /* or NULL */
    const struct json *delegates;  /* an array, or NULL */
    int64_t impersonation_seconds;
    struct span quota_project;

    /* The subject token of an external account: in a file, or else at a URL. */
    const char *subject_path, *subject_url;
    const char *subject_headers[CREDENTIAL_HEADERS_MAX];
    const char *subject_member; /* NULL: the whole text is the token */
};

/* `json` may be NULL. `name` is the file in errors: "GOOGLE_APPLICATION_CREDENTIALS". */
bool google_file_read(struct credential_fetch *f, const char *name, const struct json *json,
                      struct google_file *ret);
/* The subject token in the content of the file or URL. */
const char *google_subject_token(struct credential_fetch *f, const struct google_file *file,
                                 struct span content);
/* A JSON Web Token (RFC 7523) that is signed with a service account's key. */
const char *google_assertion(struct credential_fetch *f, const char *name, const struct json *key,
                             const char *scope);
