/* The MD5 digests of recently sent bodies. SendMessage and ReceiveMessage both return the digest, which costs more
 * than the rest of a request with a large body. Loop thread. */
#pragma once

#include "wire/sqs/md5.h"

enum { DIGEST_SLOTS = 4096 };

/* Indexed by message id. Zero-initialized, it is empty. */
struct digests {
    struct digest {
        uint64_t id, checksum; /* the checksum of the body, which may have changed since */
        char md5[MD5_TEXT];
    } slots[DIGEST_SLOTS];
};

/* Computes, stores and returns the digest of a body that is valid SQS text. */
const char *digests_add(struct digests *d, uint64_t id, struct span body);
/* NULL if this body of this message is not stored. Results are valid until the next digests_add. */
const char *digests_find(const struct digests *d, uint64_t id, struct span body);
