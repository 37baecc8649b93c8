#include "doctor/live/attempts.h"

#include "diagnosis/fingerprint/fingerprint.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/health.h"
#include "engine/letters.h"
#include "engine/messages.h"
#include "engine/queues.h"
#include "engine/unseen_failures.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum { SUCCESSES_MIN = 5, UNUSUAL_FACTOR = 10, UNUSUAL_SECONDS_MIN = 60, FAILING_CAUSES_SHOWN = 3 };

struct failing_walk {
    doctor_found *found;
    void *ctx;
    int64_t now;
};

/* The doctor needs no access to messages, so the title hides its values. */
static void add_failing_cause(void *ctx, const struct group_view *g) {
    const struct failing_walk *walk = ctx;
    if (!g->retrying.is_failing || g->rules->is_muted)
        return;
    char key[GROUP_KEY_SIZE], fix[160];
    group_key_write(g->key, key);
    struct buf title = {.max = SIZE_MAX}, fact = {.max = SIZE_MAX};
    title_hide_values(g->title, &title);
    buf_printf(&fact,
               "a cause has been failing for %" PRId64 " s (%" PRIu64 " retrying, %" PRIu64
               " dead): ",
               (walk->now - g->retrying.failing_since) / 1000, g->retrying.count, g->count);
    buf_add_span(&fact, buf_span(&title));
    snprintf(fix, sizeof fix, "nixie group %s shows its trace and trigger", key);
    walk->found(walk->ctx, &(struct finding){.code = "D131",
                                             .severity = SEVERITY_WARN,
                                             .is_advisory = true,
                                             .queue = g->queue,
                                             .fact = buf_span(&fact),
                                             .fix = span_str(fix)});
    buf_release(&title);
    buf_release(&fact);
}

static void find_failing_causes(struct engine *e, int64_t now, struct span queue,
                                doctor_found *found, void *ctx) {
    const struct group_query query = {.queue = queue,
                                      .order = GROUPS_BY_FAILING,
                                      .with_retrying = true,
                                      .limit = FAILING_CAUSES_SHOWN};
    uint64_t total;
    if (engine_failing_causes(e, now, queue) > 0)
        engine_groups(e, now, &query, add_failing_cause, &(struct failing_walk){found, ctx, now},
                      &total);
}

static const char *health_fix(const struct health *h) {
    static const char *const late_fixes[] = {
        [LATE_PAUSED] = "resume the queue",
        [LATE_NO_WORKER] = "start a worker",
        [LATE_LIMITED] = "raise that limit, or the objective",
        [LATE_BACKLOG] = "add workers",
        [LATE_BLOCKED] = "unpark the key, or redrive or discard the letter that blocks it",
        [LATE_RUNNING] =
            "if the attempt hangs, restart its worker; if it is only long, raise the objective",
        [LATE_RETRYING] = "nixie groups --retrying shows the causes",
        [LATE_POSTPONED] =
            "check why the handler postpones it; if that is intended, raise the objective",
        [LATE_FAILING] = "nixie groups --retrying shows the causes",
        [LATE_NO_SUCCESS] = "check whether the workers hang or fail"};
    if (rule_misses_finish_time(h->rule))
        return late_fixes[h->late_reason];
    if (h->rule == HEALTH_RULE_HUNG)
        return "if the attempts hang, restart the workers; if they are only long, declare objectives.finish_seconds";
    if (h->rule == HEALTH_RULE_SLOW)
        return "add workers";
    if (h->rule == HEALTH_RULE_SUSPECT)
        return "repair it, stop it or roll it back";
    if (h->rule == HEALTH_RULE_LOOP)
        return "nixie show has its attempts; max_deliveries ends such loops";
    if (h->rule == HEALTH_RULE_SCHEDULE)
        return h->schedules.newest.kind == SCHEDULE_LACKS_ZONE
                   ? "install or update tzdata on this server, and tzdata-legacy for older names"
                   : "fix the error that nixie show has, then redrive the letter or use nixie schedules --run";
    if (h->rule == HEALTH_RULE_UNATTENDED)
        return "redrive or discard the letters, or acknowledge or mute the cause that nixie groups shows";
    if (h->rule == HEALTH_RULE_DEAD_SHARE)
        return "fix the cause that nixie groups shows, and redrive or discard the letters";
    return "nixie groups --retrying shows the causes";
}

/* The verdicts that no other check reports. */
static void find_bad_health(struct engine *e, int64_t now, struct span queue, doctor_found *found,
                            void *ctx) {
    const struct health h = engine_health(e, now, queue);
    const bool has_own_check =
        h.rule == HEALTH_RULE_ABSENT || h.rule == HEALTH_RULE_GONE ||
        h.rule == HEALTH_RULE_REFUSED ||
        (h.state == HEALTH_FAILING && engine_failing_causes(e, now, queue) > 0);
    if (!health_is_bad(&h) || has_own_check)
        return;
    const char *fix = rule_misses_finish_time(h.rule) && engine_seems_parking_lot(e, queue)
                          ? "if consumers put failed messages here, set error_queue"
                          : health_fix(&h);
    struct buf fact = {.max = SIZE_MAX};
    buf_printf(&fact, "%s for %" PRId64 " s: ", health_state_name(h.state), (now - h.since) / 1000);
    health_describe_with_error(&h, engine_health_error(e, &h), &fact);
    found(ctx, &(struct finding){.code = "D132",
                                 .severity = SEVERITY_WARN,
                                 .is_advisory = true,
                                 .queue = queue,
                                 .fact = buf_span(&fact),
                                 .fix = span_str(fix)});
    buf_release(&fact);
}

static void find_long_attempt(struct engine *e, int64_t now, struct span queue, doctor_found *found,
                              void *ctx) {
    const struct longest_attempt a = engine_longest_attempt(e, now, queue);
    const int64_t usual_s = MAX(1, (a.usual_ms + 999) / 1000);
    const int64_t limit_s = MAX(UNUSUAL_SECONDS_MIN, UNUSUAL_FACTOR * usual_s);
    if (a.successes < SUCCESSES_MIN || a.elapsed_ms / 1000 <= limit_s)
        return;
    char fact[256];
    snprintf(fact, sizeof fact,
             "message %" PRIu64 " has been in one attempt for %" PRId64
             " s, and successful attempts take up to %" PRId64 " s: its handler may hang",
             a.id, a.elapsed_ms / 1000, usual_s);
    /* Earlier attempts do not show how long a healthy one may take, so the advice names no limit. A delivery without a lease may only be
     * waiting in its client. */
    const char *fix =
        engine_claim_info(e, a.id).lease_until == 0
            ? "restart the worker, unless it holds the message on purpose"
            : "if the handler hangs, restart its worker; max_attempt_seconds ends such attempts, and must exceed your longest healthy one";
    /* Without extensions, the lease or the acknowledgement timeout will end the attempt. */
    found(ctx, &(struct finding){.code = "D130",
                                 .severity = a.was_extended ? SEVERITY_WARN : SEVERITY_INFO,
                                 .is_advisory = true,
                                 .queue = queue,
                                 .fact = span_str(fact),
                                 .fix = span_str(fix)});
}

/* It warns only under `protect`, which it defeats. Other servers' scripts may expect no warning for such consumers. */
static void find_unseen_failures(struct engine *e, struct span queue, doctor_found *found,
                                 void *ctx) {
    const struct unseen_failures u = engine_unseen_failures(e, queue);
    struct queue_view q;
    if (!unseen_failures_has_notice(u) || engine_queue_brief(e, queue, &q) != OK)
        return;
    const struct unseen_failures_texts *texts = unseen_failures_texts(u.reason);
    struct buf fix = {.max = SIZE_MAX};
    doctor_put_dismissible_fix(&fix, texts->fix, queue);
    found(ctx, &(struct finding){.code = "D136",
                                 .severity = q.effective->protects ? SEVERITY_WARN : SEVERITY_INFO,
                                 .is_advisory = true,
                                 .queue = queue,
                                 .fact = span_str(texts->summary),
                                 .fix = buf_span(&fix)});
    buf_release(&fix);
}

void attempt_findings(struct engine *e, int64_t now, struct span queue, doctor_found *found,
                      void *ctx) {
    find_long_attempt(e, now, queue, found, ctx);
    find_failing_causes(e, now, queue, found, ctx);
    find_bad_health(e, now, queue, found, ctx);
    find_unseen_failures(e, queue, found, ctx);
}
