#include "doctor/live/tokens.h"

#include "base/clock.h"
#include "engine/tokens.h"

#include <stdio.h>

#define DAY_MS INT64_C(86400000)
#define NOTICE_MS (14 * DAY_MS)

static bool expires_soon(const struct token *t, int64_t now) {
    return t->expires_at > now && t->expires_at - now <= NOTICE_MS;
}

static void report(const struct token *t, doctor_found *found, void *ctx) {
    char fact[LIMIT_TOKEN_NAME + 96], time[TIME_TEXT_SIZE];
    time_format(t->expires_at, time);
    snprintf(fact, sizeof fact, "the token %.*s expires at %s UTC", (int)t->name.n,
             (const char *)t->name.p, time);
    const struct finding f = {
        .code = "D152",
        .severity = SEVERITY_INFO,
        .is_advisory = true,
        .subject = t->name,
        .fact = span_str(fact),
        .fix = span_str("give its clients a new token, and then revoke this one")};
    found(ctx, &f);
}

void token_expiry_findings(const struct engine *e, int64_t now, doctor_found *found, void *ctx) {
    const struct token *t;
    for (size_t i = 0; (t = engine_token_at(e, i)) != NULL; i++) {
        if (expires_soon(t, now))
            report(t, found, ctx);
    }
}

void token_alert_findings(const struct engine *e, int64_t now, doctor_found *found, void *ctx) {
    const struct token *t;
    for (size_t i = 0; (t = engine_token_at(e, i)) != NULL; i++) {
        const int64_t lifetime_ms = t->expires_at - t->created_at;
        if (expires_soon(t, now) && lifetime_ms > DAY_MS && now - t->created_at >= lifetime_ms / 2)
            report(t, found, ctx);
    }
}
