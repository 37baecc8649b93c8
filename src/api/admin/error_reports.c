#include "api/admin/error_reports.h"

#include "api/admin/metrics.h"
#include "engine/reports.h"

#include <inttypes.h>
#include <stdio.h>

enum { RECENT_MS = 3600 * 1000 };

void error_reports_put_metrics(const struct engine *e, struct buf *out) {
    static const char *const reasons[REPORT_OUTCOME_COUNT] = {[REPORT_DUPLICATE] = "duplicate",
                                                              [REPORT_OBSOLETE] = "obsolete",
                                                              [REPORT_AMBIGUOUS] = "ambiguous",
                                                              [REPORT_EXPIRED] = "expired",
                                                              [REPORT_OVERFLOW] = "overflow"};
    const struct report_stats stats = engine_report_stats(e);
    put_one(out, "nixie_error_reports_waiting", "gauge",
            "Reported errors that wait for their message.", stats.waiting);
    put_one(out, "nixie_error_reports_waiting_bytes", "gauge", "Size of the waiting errors.",
            stats.waiting_bytes);
    put_one(out, "nixie_error_reports_attached_total", "counter",
            "Errors attached by message id or trace context.", stats.outcomes[REPORT_ATTACHED]);
    static const char dropped[] = "nixie_error_reports_dropped_total";
    put_head(out, dropped, "counter", "Reported errors that were not attached, by reason.");
    for (size_t i = 0; i < REPORT_OUTCOME_COUNT; i++)
        if (reasons[i] != NULL)
            buf_printf(out, "%s{reason=\"%s\"} %" PRIu64 "\n", dropped, reasons[i],
                       stats.outcomes[i]);
}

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
