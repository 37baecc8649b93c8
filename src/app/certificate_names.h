/* Detects a reload that replaces the TLS certificate with one for entirely different names. Loop thread. */
#pragma once

#include "base/bytes.h"
#include "model/certificate_status.h"

struct tls_context;

/* Begins as {0}. The lists are those of tls_context_names. */
struct certificate_names {
    struct buf
        former; /* of the last accepted certificate; empty unless the one in use has none of them */
    struct buf current; /* of the certificate in use, after a reload */
};

/* Call for each successful reload. A certificate is accepted if it shares a name with the one that it replaces, or with the last
 * accepted one. Either context is NULL without TLS. */
void certificate_names_reloaded(struct certificate_names *n, const struct tls_context *before,
                                const struct tls_context *after);
/* Sets `former_names` and `new_names`. */
void certificate_names_describe(const struct certificate_names *n,
                                struct certificate_status *status);
void certificate_names_release(struct certificate_names *n);
