/* A source's credentials, and the tokens that it derives from them. Any thread. */
#pragma once

#include "sources/connector.h"

/* Either a key with its name, or a token, or nothing. */
struct bus_credentials {
    struct span key_name, key, token;
    int64_t
        lifetime_ms; /* of the tokens that are signed with the key, or what is left of a provider's */
    uint64_t generation; /* of a provider's token */
    struct buf secret;
};

/* Validates the options, without reading a secret. */
bool bus_credentials_check(struct source_context *context);
/* Release them also after a failure. */
bool bus_credentials_read(struct source_context *context, struct bus_credentials *ret);
/* Takes the current token of the source's provider, if it has one, to be sent to `url`. */
bool bus_credentials_update(struct source_context *context, const char *url,
                            struct bus_credentials *c);
void bus_credentials_release(struct bus_credentials *c);

/* Sets the spans. False if the text has neither a named key nor a signature. */
bool bus_connection_string_read(struct span text, struct bus_credentials *c);
/* Appends a token for a URI; nothing if there are no credentials. */
void bus_token_write(const struct bus_credentials *c, struct span audience, int64_t now,
                     struct buf *out);
