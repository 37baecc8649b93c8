#include "sources/bearer.h"

#include "base/encoding.h"
#include "base/mem.h"

bool source_bearer_token(struct source_context *context, const char *url, struct credential *ret) {
    if (context->config->credentials != NULL)
        return source_credential(context, context->config->credentials, url, ret);
    struct buf text = {.max = SIZE_MAX};
    if (!source_secret(context, "token", &text))
        return false;
    *ret = (struct credential){0};
    if (text.n == 0)
        return true;
    const struct span token = encoding_trim(buf_span(&text));
    ret->token = memcpy(mem_alloc(token.n + 1), token.p, token.n);
    explicit_bzero(text.p, text.n);
    buf_release(&text);
    return true;
}

bool source_bearer_authorize(struct rest_request *r, const char *url, uint64_t *ret_generation) {
    struct source_context *context = r->client->context;
    struct credential credential;
    if (!source_bearer_token(context, url, &credential))
        return false;
    const bool ok = rest_is_visible_ascii(span_str(credential.token)) ||
                    source_fail(context, "the secret %s must contain only an access token",
                                source_option(context->config, "token"));
    if (ok && credential.token != NULL)
        rest_request_add_header(r, "Authorization: Bearer ", span_str(credential.token));
    if (ok && credential.quota_project != NULL)
        rest_request_add_header(r, "X-Goog-User-Project: ", span_str(credential.quota_project));
    if (ok)
        *ret_generation = credential.generation;
    credential_release(&credential);
    return ok;
}

void source_bearer_refused(struct credential_provider *provider, uint64_t generation) {
    if (provider != NULL)
        credential_refused(provider, generation);
}
