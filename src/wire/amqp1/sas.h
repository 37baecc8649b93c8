/* Azure's shared access signatures: "SharedAccessSignature sr=URI&sig=SIGNATURE&se=SECONDS&skn=NAME". Pure
 * functions; any thread. */
#pragma once

#include "base/bytes.h"

#define SAS_TOKEN_BYTES_MAX 4096

/* The fields as they are in the token, still percent-encoded. */
struct sas_token {
    struct span resource, signature, expiry, key_name;
    int64_t expires_at;
};

/* False if the text is no such token, or lacks the resource, signature or expiry. */
bool sas_token_read(struct span text, struct sas_token *ret) MUST_CHECK;
/* Appends the base64 signature of the encoded resource and expiry. The key is used as text. */
void sas_sign(struct span key, struct span resource, struct span expiry, struct buf *out);
/* Compares secrets in constant time. */
bool sas_secret_equal(struct span a, struct span b);
