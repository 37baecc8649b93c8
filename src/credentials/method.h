/* A way to obtain a credential: one value of the option `auth`. The table is in methods.c. */
#pragma once

#include "credentials/fetch.h"

struct credential_option {
    const char *name; /* NULL ends the table */
    bool is_secret;   /* the value names a secret; the credential is dropped when that changes */
};

struct credential_method {
    const char *name; /* also its name in the setting `ambient-credentials` */
    const struct credential_option *options;
    /* True if these options use the machine's identity. NULL: never. */
    bool (*is_ambient)(const struct credential_config *config);
    /* The hosts of the cloud's own services, ended by NULL, as patterns for ambient_host_matches(). */
    const char *const *hosts;
    /* Validates the options without I/O, and returns false after credential_fail(). May be NULL. */
    bool (*check)(struct credential_fetch *f);
    /* Makes one attempt on the provider's thread. It sets f->origin and f->result, or returns false after
     * credential_fail(). The provider retries every failure. */
    bool (*fetch)(struct credential_fetch *f);
};

extern const struct credential_method *const credential_methods[];        /* ended by NULL */
const struct credential_method *credential_method_find(struct span name); /* or NULL */
/* The row of an option without its prefix, or NULL. */
const struct credential_option *credential_method_option(const struct credential_method *method,
                                                         struct span name);
