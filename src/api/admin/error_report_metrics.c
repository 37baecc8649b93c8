#include "api/admin/error_report_metrics.h"

#include "api/admin/metrics.h"
#include "engine/reports.h"

#include <inttypes.h>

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
