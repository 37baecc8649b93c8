#include "doctor/live/error_reports.h"

#include "engine/reports.h"

#include <inttypes.h>
#include <stdio.h>

enum { RECENT_MS = 3600 * 1000 };

void error_reports_findings(const struct engine *e, int64_t now, doctor_found *found, void *ctx) {
    static const struct {
        const char *code;
        enum report_outcome outcome;
        const char *why, *fix;
    } checks[] = {
        {"D117", REPORT_OVERFLOW, "too many were waiting",
         "raise error-reports-max-bytes and reload, and check the queue names that workers report"},
        {"D118", REPORT_AMBIGUOUS, "several messages matched",
         "give each message a unique id, and report errors to a named queue"},
    };
    const struct report_stats stats = engine_report_stats(e);
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++) {
        const enum report_outcome outcome = checks[i].outcome;
        if (stats.outcomes[outcome] == 0 || now - stats.last_at[outcome] > RECENT_MS)
            continue;
        char fact[160];
        snprintf(fact, sizeof fact,
                 "reported errors were dropped in the last hour because %s (%" PRIu64
                 " since the start)",
                 checks[i].why, stats.outcomes[outcome]);
        found(ctx, &(struct finding){.code = checks[i].code,
                                     .severity = SEVERITY_WARN,
                                     .fact = span_str(fact),
                                     .fix = span_str(checks[i].fix)});
    }
}
