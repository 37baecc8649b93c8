/* The bearer token of a source, from its provider or else from the secret that the option `token` names. Any thread. */
#pragma once

#include "sources/auth.h"
#include "sources/rest.h"

/* The token is for `url` only, and is NULL if the source has none. Release the result. False after source_fail(). */
bool source_bearer_token(struct source_context *context, const char *url, struct credential *ret);
/* Adds the token, if there is one, to a request for `url`. False after source_fail(). */
bool source_bearer_authorize(struct rest_request *r, const char *url, uint64_t *ret_generation);
/* Reports that a service refused the token, so that it is renewed. The provider may be NULL. */
void source_bearer_refused(struct credential_provider *provider, uint64_t generation);
