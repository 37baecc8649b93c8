#include "api/admin/scrub_report.h"

#include "api/admin/metrics.h"
#include "service/cluster.h"

#include <inttypes.h>
#include <stdio.h>

void scrub_metrics_put(const struct scrub_status *s, struct buf *out) {
    if (s->is_on)
        put_one(out, "nixie_scrub_age_seconds", "gauge",
                "Time since the last complete scrub began, or since the process started.",
                (uint64_t)s->age_ms / 1000);
    put_one(out, "nixie_scrub_passes_total", "counter", "Complete passes of the scrub.", s->passes);
    put_one(out, "nixie_scrub_read_bytes_total", "counter", "Bytes that the scrub has read.",
            s->read_bytes);
    put_one(out, "nixie_log_repairs_total", "counter",
            "Damaged parts of the log that were repaired in place.", s->repairs);
    put_one(out, "nixie_log_restored_records_total", "counter",
            "Damaged records that nixie repair replaced from a backup.", s->restored);
}

void scrub_metrics_put_node(const struct cluster_view *v, struct buf *out) {
    if (v->leads) /* it has these series on its client port */
        return;
    scrub_metrics_put(&v->scrub, out);
    put_one(out, "nixie_damaged_records", "gauge", "Known damaged places in the log.",
            v->scrub.damaged);
}

void scrub_findings(const struct scrub_status *s, doctor_found *found, void *ctx) {
    if (!s->is_on || s->age_ms / 1000 <= SCRUB_STALE_S)
        return;
    char fact[96];
    snprintf(fact, sizeof fact, "the log has not been verified completely for %" PRId64 " days",
             s->age_ms / 1000 / 86400);
    found(ctx, &(struct finding){.code = "D114",
                                 .severity = SEVERITY_WARN,
                                 .fact = span_str(fact),
                                 .fix = span_str("raise scrub-rate and reload the settings")});
}

void scrub_findings_of_node(const struct cluster_view *v, doctor_found *found, void *ctx) {
    scrub_findings(&v->scrub, found, ctx);
    if (v->scrub.damaged > 0)
        node_damage_finding(v->name, false, found, ctx);
}

void node_damage_finding(const char *node, bool is_advisory, doctor_found *found, void *ctx) {
    char fact[160];
    snprintf(fact, sizeof fact, "node %s has damage in its log that the topic has not repaired",
             node);
    found(ctx, &(struct finding){
                   .code = "D115",
                   .is_advisory = is_advisory,
                   .severity = SEVERITY_WARN,
                   .fact = span_str(fact),
                   .fix = span_str(
                       "check the node's disk and its log, and see docs/operations/scrub.md")});
}
