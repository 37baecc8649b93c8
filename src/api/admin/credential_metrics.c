#include "api/admin/credential_metrics.h"

#include "api/admin/metrics.h"
#include "base/clock.h"
#include "credentials/cluster.h"
#include "model/access.h"

#include <inttypes.h>

enum { FAILING, EXPIRY, RENEWALS, FAILURES, SERIES_COUNT };

static const struct {
    const char *name, *type, *help;
} series[SERIES_COUNT] = {
    [FAILING] = {"nixie_credentials_failing", "gauge",
                 "1 while credentials cannot be obtained or renewed."},
    [EXPIRY] = {"nixie_credentials_expiry_timestamp_seconds", "gauge",
                "When the current credentials expire."},
    [RENEWALS] = {"nixie_credentials_renewals_total", "counter", "Credentials obtained."},
    [FAILURES] = {"nixie_credentials_failures_total", "counter",
                  "Failed attempts to obtain credentials."},
};

/* Appends to the lines of each series. */
static void add_samples(const char *source, const char *use, const struct credential_state *s,
                        struct buf lines[static SERIES_COUNT]) {
    const bool expires = s->expires_at != 0 && s->expires_at != TIME_NEVER;
    const int64_t values[SERIES_COUNT] = {[FAILING] = s->failing_since != 0,
                                          [EXPIRY] = expires ? s->expires_at / 1000 : -1,
                                          [RENEWALS] = (int64_t)s->renewals,
                                          [FAILURES] = (int64_t)s->failures};
    for (size_t i = 0; i < SERIES_COUNT; i++) {
        if (values[i] < 0)
            continue;
        buf_printf(&lines[i], "%s{source=\"", series[i].name);
        add_escaped(&lines[i], span_str(source));
        buf_printf(&lines[i], "\",use=\"%s\",method=\"%s\"} %" PRId64 "\n", use, s->method,
                   values[i]);
    }
}

static bool state_of(struct credential_provider *provider, struct credential_state *ret) {
    if (provider != NULL)
        credential_provider_state(provider, ret);
    return provider != NULL;
}

void credential_metrics_put(const struct sources *all, struct span permitted, struct buf *out) {
    struct buf lines[SERIES_COUNT];
    for (size_t i = 0; i < SERIES_COUNT; i++)
        buf_init(&lines[i], SIZE_MAX);
    struct credential_state state;
    struct source_status s;
    for (size_t i = 0; sources_status_at(all, i, &s); i++) {
        if (!queue_patterns_match(permitted, span_str(s.name)))
            continue;
        if (state_of(s.credentials, &state))
            add_samples(s.name, "broker", &state, lines);
        if (state_of(s.registry_credentials, &state))
            add_samples(s.name, "registry", &state, lines);
    }
    if (permitted.n == 0 && cluster_credentials_state(&state))
        add_samples("", "cluster", &state, lines);
    for (size_t i = 0; i < SERIES_COUNT; i++) {
        if (lines[i].n > 0)
            put_head(out, series[i].name, series[i].type, series[i].help);
        buf_add_span(out, buf_span(&lines[i]));
        buf_release(&lines[i]);
    }
}

void cluster_credential_metrics_put(struct buf *out) {
    credential_metrics_put(NULL, span_of(NULL, 0), out);
}
