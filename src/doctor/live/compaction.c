#include "doctor/live/compaction.h"

#include "engine/queues.h"
#include "engine/upkeep.h"

#include <inttypes.h>
#include <stdio.h>

void compaction_findings(const struct engine *e, doctor_found *found, void *ctx) {
    const unsigned ratio = engine_proposed_compaction_ratio(e);
    if (ratio == 0)
        return;
    char fix[128];
    snprintf(
        fix, sizeof fix,
        "set compaction-ratio = %u and reload the settings; the log then grows to about %" PRIu64
        " MB",
        ratio, ratio * engine_stats(e).live_bytes / 1000000 + 1);
    const struct finding f = {
        .code = "D180",
        .severity = SEVERITY_INFO,
        .is_advisory = true,
        .fact = span_str(
            "over a third of all writes since the start are compaction's copies of old messages"),
        .fix = span_str(fix)};
    found(ctx, &f);
}
