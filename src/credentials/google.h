/* The method `google`: application default credentials, or the key file that the option `credentials` names
 * (docs/sources/credentials.md#google-cloud). */
#pragma once

#include "credentials/method.h"

extern const struct credential_method google_method;

/* Reads the reply of IAM's generateAccessToken into f->result, without I/O. False after credential_fail(). */
bool google_read_impersonated_token(struct credential_fetch *f, const struct json *reply);
