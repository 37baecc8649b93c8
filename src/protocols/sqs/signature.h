/* What a request says of its signature, and the text that was signed: AWS Signature Version 4, in the header
 * Authorization or in the query of a presigned URL. Pure functions, bytes in, text out: sign.h has the secrets. */
#pragma once

#include "http/request.h"

#define STAMP_BYTES 16           /* "20261224T111358Z" */
#define SIGNATURE_HEADERS_MAX 64 /* signed ones of a request */

struct signature {
    struct span key;     /* the access key's id */
    struct span scope;   /* "20261224/eu-west-1/sqs/aws4_request" */
    struct span headers; /* the names of those that are signed: "host;x-amz-date" */
    struct span hex;
    char stamp[STAMP_BYTES + 1];
    int64_t at;       /* the same */
    int64_t lives_ms; /* a presigned URL's; 0: it is no such */
};

/* Reads it. Returns what is wrong with it, for people, or NULL; then ret->key is empty when there is none at all.
 * `memory`, which is empty, holds what was encoded. */
const char *signature_read(const struct request *r, struct buf *memory, struct signature *ret);

/* Appends the canonical request, whose last line is `body_hash`. */
void signature_canonical(const struct request *r, const struct signature *s, struct span body_hash,
                         struct buf *out);
