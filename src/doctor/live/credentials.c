#include "doctor/live/credentials.h"

#include "base/clock.h"
#include "credentials/cluster.h"

#include <stdio.h>

static void report(const char *code, const char *queue, const char *owner,
                   const struct credential_state *s, doctor_found *found, void *ctx) {
    if (s->failing_since == 0)
        return;
    char fact[2 * CREDENTIAL_ERROR_MAX], expiry[TIME_TEXT_SIZE];
    time_format(s->expires_at, expiry);
    if (s->is_valid)
        snprintf(fact, sizeof fact,
                 "the %s credentials of %s expire at %s UTC and cannot be renewed: %s", s->method,
                 owner, expiry, s->error);
    else
        snprintf(fact, sizeof fact, "%s has no valid %s credentials: %s", owner, s->method,
                 s->error);
    const char *fix =
        "check the identity provider, the role and the server's environment; Nixie keeps retrying";
    found(ctx, &(struct finding){.code = code,
                                 .severity = s->is_valid ? SEVERITY_WARN : SEVERITY_CRITICAL,
                                 .queue = span_str(queue),
                                 .fact = span_str(fact),
                                 .fix = span_str(fix)});
}

static void check_provider(struct credential_provider *provider, const char *source,
                           const char *owner, doctor_found *found, void *ctx) {
    if (provider == NULL)
        return;
    struct credential_state state;
    credential_provider_state(provider, &state);
    report("D119", source, owner, &state, found, ctx);
}

void source_credential_findings(const struct source_status *s, doctor_found *found, void *ctx) {
    check_provider(s->credentials, s->name, "the source", found, ctx);
    check_provider(s->registry_credentials, s->name, "the source's registry client", found, ctx);
}

void cluster_credential_finding(doctor_found *found, void *ctx) {
    struct credential_state state;
    if (cluster_credentials_state(&state))
        report("D120", NULL, "this node's Kafka connection", &state, found, ctx);
}
