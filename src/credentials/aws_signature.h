/* Signature Version 4 for a client. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

#define MSK_TOKEN_LIFETIME_MS 900000

struct aws_signer {
    struct span key_id, secret, token; /* the token may be empty */
    const char *region, *service;
    int64_t now;
};

struct aws_post {
    struct span host, path, body;
    const char *content_type;
    const char *target; /* X-Amz-Target, or NULL */
};

/* Appends the signed headers and the Authorization header of a POST, each as "name:value" and a NUL. */
void aws_sign_post(const struct aws_signer *signer, const struct aws_post *post, struct buf *out);
/* Appends the presigned URL that logs in to Amazon MSK. The service must be kafka-cluster. */
void aws_msk_url(const struct aws_signer *signer, struct buf *url);
