/* OpenSSL's plain functions, which it would rather have replaced by its general ones (EVP): those cost more than the
 * hashing itself, and refuse MD5 on machines in FIPS mode. Here it protects nothing. */
#define OPENSSL_SUPPRESS_DEPRECATED

#include "wire/sqs/md5.h"

#include "base/be.h"
#include "base/mem.h"
#include "base/number.h"

#include <assert.h>
#include <openssl/md5.h>
#include <stdlib.h>

struct md5 {
    MD5_CTX context;
};

struct md5 *md5_new(void) {
    struct md5 *m = mem_alloc(sizeof *m);
    int done = MD5_Init(&m->context);
    assert(done == 1);
    return m;
}

void md5_add(struct md5 *m, struct span bytes) {
    int done = MD5_Update(&m->context, bytes.p, bytes.n);
    assert(done == 1);
}

void md5_add_sized(struct md5 *m, struct span bytes) {
    uint8_t size[4];
    be_put32(size, (uint32_t)bytes.n);
    md5_add(m, span_of(size, sizeof size));
    md5_add(m, bytes);
}

void md5_end(struct md5 *m, char ret[static MD5_TEXT]) {
    uint8_t digest[MD5_DIGEST_LENGTH];
    int done = MD5_Final(digest, &m->context);
    assert(done == 1);
    number_put_hex(be_get64(digest), 16, ret);
    number_put_hex(be_get64(digest + 8), 16, ret + 16);
    ret[MD5_TEXT - 1] = '\0';
    free(m);
}

void md5_of(struct span bytes, char ret[static MD5_TEXT]) {
    struct md5 *m = md5_new();
    md5_add(m, bytes);
    md5_end(m, ret);
}
