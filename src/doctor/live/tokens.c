#include "doctor/live/tokens.h"

#include "base/clock.h"
#include "engine/tokens.h"

#include <stdio.h>

#define NOTICE_MS (14 * INT64_C(86400000))

void token_expiry_findings(const struct engine *e, int64_t now, doctor_found *found, void *ctx) {
    const struct token *t;
    for (size_t i = 0; (t = engine_token_at(e, i)) != NULL; i++) {
        if (t->expires_at <= now || t->expires_at - now > NOTICE_MS)
            continue;
        char fact[LIMIT_TOKEN_NAME + 96], time[TIME_TEXT_SIZE];
        time_format(t->expires_at, time);
        snprintf(fact, sizeof fact, "the token %.*s expires at %s UTC", (int)t->name.n,
                 (const char *)t->name.p, time);
        const struct finding f = {
            .code = "D152",
            .severity = SEVERITY_INFO,
            .is_advisory = true,
            .fact = span_str(fact),
            .fix = span_str("give its clients a new token, and then revoke this one")};
        found(ctx, &f);
    }
}
