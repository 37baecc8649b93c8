#include "doctor/slowdown.h"

#include "doctor/outage.h"

void doctor_check_slowdown(const struct doctor_queue *q, doctor_found *found, void *ctx) {
    static const char *const fixes[] = {
        [SLOWDOWN_WORKER] = "repair or stop that worker; its first success ends the probes",
        [SLOWDOWN_KEY] =
            "fix the cause within outage_seconds of the first failure, or park the key",
        [SLOWDOWN_OUTAGE] = "restore the dependency, or roll back the release; delivery then "
                            "resumes by itself",
        [SLOWDOWN_BREAKER] = "fix the cause, and the breaker closes by itself; nixie resume closes "
                             "it at once",
        [SLOWDOWN_THROTTLED] = "check the endpoint with nixie push --test",
    };
    if (q->state == NULL || q->state->slowdown.kind == SLOWDOWN_NONE)
        return;
    const struct slowdown *s = &q->state->slowdown;
    struct buf fact = {.max = SIZE_MAX};
    slowdown_describe(s, &fact);
    /* Only `protect` changes the exit status, which scripts rely on. */
    const bool warns = slowdown_is_by_protect(s) && doctor_is_protected(q);
    const char *fix = s->is_task ? "fix the cause within outage_seconds of the first failure"
                                 : fixes[s->is_only_worker ? SLOWDOWN_OUTAGE : s->kind];
    const struct finding f = {.code = "D160",
                              .severity = warns ? SEVERITY_WARN : SEVERITY_INFO,
                              .is_advisory = !warns,
                              .queue = q->name,
                              .fact = buf_span(&fact),
                              .fix = span_str(fix)};
    found(ctx, &f);
    buf_release(&fact);
}
