#include "doctor/live/scrub.h"

#include "service/cluster.h"

#include <inttypes.h>
#include <stdio.h>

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
    found(ctx,
          &(struct finding){
              .code = "D115",
              .is_advisory = is_advisory,
              .severity = SEVERITY_WARN,
              .fact = span_str(fact),
              .fix = span_str(
                  "check the node's disk and its log, and see docs/operations/damaged-data.md")});
}
