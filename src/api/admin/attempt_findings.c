#include "api/admin/attempt_findings.h"

#include "engine/messages.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum { SUCCESSES_MIN = 5, UNUSUAL_FACTOR = 10, UNUSUAL_SECONDS_MIN = 60 };

void attempt_findings(struct engine *e, int64_t now, struct span queue, doctor_found *found,
                      void *ctx) {
    const struct longest_attempt a = engine_longest_attempt(e, now, queue);
    const int64_t usual_s = MAX(1, (a.usual_ms + 999) / 1000);
    const int64_t limit_s = MAX(UNUSUAL_SECONDS_MIN, UNUSUAL_FACTOR * usual_s);
    if (a.successes < SUCCESSES_MIN || a.elapsed_ms / 1000 <= limit_s)
        return;
    char fact[256], fix[128];
    snprintf(fact, sizeof fact,
             "message %" PRIu64 " has been in one attempt for %" PRId64
             " s, and successful attempts take up to %" PRId64 " s: its handler may hang",
             a.id, a.elapsed_ms / 1000, usual_s);
    snprintf(fix, sizeof fix, "set max_attempt_seconds: %" PRId64 ", or restart the worker",
             limit_s);
    /* A delivery without a lease may only be waiting in its client, and a time limit would dead-letter it. */
    if (engine_claim_info(e, a.id).lease_until == 0)
        snprintf(
            fix, sizeof fix,
            "restart the worker, unless it holds the message on purpose, as for a Celery countdown");
    /* Without extensions, the lease or the acknowledgement timeout will end the attempt. */
    found(ctx, &(struct finding){.code = "D130",
                                 .severity = a.was_extended ? SEVERITY_WARN : SEVERITY_INFO,
                                 .is_advisory = true,
                                 .queue = queue,
                                 .fact = span_str(fact),
                                 .fix = span_str(fix)});
}
