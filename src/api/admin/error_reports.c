#include "api/admin/error_reports.h"

#include "api/admin/metrics.h"
#include "engine/reports.h"

#include <inttypes.h>
#include <stdio.h>

void error_reports_put_metrics(const struct engine *e, struct buf *out) {
    static const char dropped[] = "nixie_error_reports_dropped_total";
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
    buf_printf(out, "# HELP %s Reported errors that were not attached.\n# TYPE %s counter\n",
               dropped, dropped);
    for (size_t i = 0; i < REPORT_OUTCOME_COUNT; i++)
        if (reasons[i] != NULL)
            buf_printf(out, "%s{reason=\"%s\"} %" PRIu64 "\n", dropped, reasons[i],
                       stats.outcomes[i]);
}

static void check_drops(uint64_t count, const char *code, const char *why, const char *fix,
                        doctor_found *found, void *ctx) {
    if (count == 0)
        return;
    char fact[160];
    snprintf(fact, sizeof fact, "reported errors dropped since the start because %s: %" PRIu64, why,
             count);
    found(ctx, &(struct finding){.code = code,
                                 .severity = SEVERITY_WARN,
                                 .fact = span_str(fact),
                                 .fix = span_str(fix)});
}

void error_reports_findings(const struct engine *e, doctor_found *found, void *ctx) {
    const struct report_stats stats = engine_report_stats(e);
    check_drops(stats.outcomes[REPORT_OVERFLOW], "D117", "too many were waiting",
                "raise error-reports-max-bytes and reload, and check the queue names that workers "
                "report",
                found, ctx);
    check_drops(stats.outcomes[REPORT_AMBIGUOUS], "D118", "several messages matched",
                "give each message a unique id, and report errors to a named queue", found, ctx);
}
