/* The names and reasons of verdicts (health.h). */
#include "health/health.h"

#include "diagnosis/fingerprint/title.h"
#include "health/incident_text.h"

#include <inttypes.h>

const char *health_state_name(enum health_state state) {
    static const char *const names[HEALTH_STATE_COUNT] = {[HEALTH_HEALTHY] = "healthy",
                                                          [HEALTH_PAUSED] = "paused",
                                                          [HEALTH_DEGRADED] = "degraded",
                                                          [HEALTH_STALLED] = "stalled",
                                                          [HEALTH_FAILING] = "failing"};
    return names[state];
}

static void add_suspect(const struct health *h, struct buf *out) {
    static const char *const nouns[] = {[SUSPECT_HOST] = "host",
                                        [SUSPECT_WORKER] = "worker",
                                        [SUSPECT_VERSION] = "version",
                                        [SUSPECT_KEY] = "key or task"};
    if (h->suspect.bytes > 0)
        buf_printf(out, "%s \"%.*s\"", nouns[h->suspect_kind], h->suspect.bytes, h->suspect.chars);
    else
        buf_printf(out, "one %s", nouns[h->suspect_kind]);
    buf_add_str(out, " fails far more often than the others");
}

static void add_waiting(uint64_t messages, const char *why, struct buf *out) {
    buf_printf(out, "%" PRIu64 " %s, and %s", messages,
               messages == 1 ? "message waits" : "messages wait", why);
}

static void add_dead_share(const struct objective_facts *o, struct buf *out) {
    const struct death_excess *x = &o->excess;
    describe_deaths(o->limit, o->limit.allowed == 0 ? excess_in_letters(x->amount) : x->total.died,
                    x->total, out);
}

static void add_schedules(const struct broken_schedules *broken, struct buf *out) {
    if (broken->count > 1)
        buf_printf(out, "%" PRIu64 " schedules are broken; most recently, ", broken->count);
    schedule_fault_describe(&broken->newest, out);
}

static void add_deaths_and_suspect(const struct health *h, struct buf *out) {
    if (h->died > 0)
        buf_printf(out, " (%" PRIu64 " dead in the last three minutes)", h->died);
    if (h->has_suspect) {
        buf_add_str(out, ", and ");
        add_suspect(h, out);
    }
}

static void add_rule(const struct health *h, enum health_rule rule, struct buf *out) {
    switch (rule) {
    case HEALTH_RULE_NONE:
        buf_add_str(out, "no failures or delays need attention");
        return;
    case HEALTH_RULE_PAUSE:
        buf_add_str(out, "an operator has paused the queue");
        return;
    case HEALTH_RULE_GONE:
        buf_add_str(out, "the webhook has answered 410 Gone, which pauses the queue");
        return;
    case HEALTH_RULE_BREAKER:
        add_waiting(h->messages, "the circuit breaker has not closed", out);
        return;
    case HEALTH_RULE_NO_SUCCESS:
        buf_printf(out, "%" PRIu64 " messages have failed in a row", h->messages);
        break;
    case HEALTH_RULE_HARM:
        buf_add_str(out, "many messages have died or failed repeatedly");
        break;
    case HEALTH_RULE_SURGE:
        buf_printf(out, "%" PRIu64 " messages have failed and await a retry", h->messages);
        break;
    case HEALTH_RULE_DEAD_SHARE:
        add_dead_share(&h->objectives, out);
        break;
    case HEALTH_RULE_REFUSED:
        buf_printf(out, "the server refuses new messages, because %s",
                   h->lacks_memory ? "memory-max is reached" : "its disk is full");
        return;
    case HEALTH_RULE_LATE:
        describe_lateness(h->objectives.age_ms, h->objectives.declared.finish_ms, h->late_reason,
                          out);
        return;
    case HEALTH_RULE_DROPS:
        describe_late_drops(&h->objectives.drops, h->objectives.declared.finish_ms, h->late_reason,
                            out);
        return;
    case HEALTH_RULE_SILENT:
        describe_silence(h->objectives.silent_ms, h->objectives.declared.success_ms, out);
        return;
    case HEALTH_RULE_ABSENT:
        add_waiting(h->waiting, "no worker asks for work", out);
        return;
    case HEALTH_RULE_HUNG:
        add_waiting(h->waiting,
                    "the workers finish nothing: they hang, or their jobs take that long", out);
        return;
    case HEALTH_RULE_SLOW:
        add_waiting(h->waiting, "the workers are too slow to catch up", out);
        return;
    case HEALTH_RULE_SUSPECT:
        add_suspect(h, out);
        return;
    case HEALTH_RULE_SCHEDULE:
        add_schedules(&h->schedules, out);
        return;
    case HEALTH_RULE_UNATTENDED:
        describe_unattended(h->objectives.unattended.letters, out);
        return;
    case HEALTH_RULE_LOOP:
        buf_printf(out, "message %" PRIu64 " keeps %s", h->message_id,
                   h->is_crash ? "crashing its worker" : "failing");
        if (h->state == HEALTH_FAILING)
            buf_add_str(out, ", and blocks the queue");
        return;
    }
    add_deaths_and_suspect(h, out);
}

/* Every verdict quotes drops, a missed objective and a broken schedule. The main rule comes last, because its error may follow. */
void health_describe(const struct health *h, struct buf *out) {
    const bool has_excess = h->objectives.excess.failing_since != 0;
    const bool has_other_stall = h->stall_rule != HEALTH_RULE_NONE && h->stall_rule != h->rule;
    if (h->rule != HEALTH_RULE_NONE && h->objectives.drops.since != 0 &&
        h->stall_rule != HEALTH_RULE_DROPS) {
        drops_describe(&h->objectives.drops, out);
        buf_add_str(out, "; ");
    }
    if (has_other_stall && (has_excess || rule_misses_finish_time(h->stall_rule))) {
        add_rule(h, h->stall_rule, out);
        buf_add_str(out, "; ");
    }
    if (has_excess && h->rule != HEALTH_RULE_DEAD_SHARE) {
        add_dead_share(&h->objectives, out);
        buf_add_str(out, "; ");
    }
    if (h->objectives.silent_since != 0 && h->rule != HEALTH_RULE_SILENT) {
        add_rule(h, HEALTH_RULE_SILENT, out);
        buf_add_str(out, "; ");
    }
    if (h->schedules.count > 0 && h->rule != HEALTH_RULE_SCHEDULE) {
        add_schedules(&h->schedules, out);
        buf_add_str(out, "; ");
    }
    add_rule(h, h->rule, out);
}

void health_describe_with_error(const struct health *h, struct span error, struct buf *out) {
    health_describe(h, out);
    if (error.n == 0)
        return;
    struct buf title = {.max = SIZE_MAX};
    title_hide_values(error, &title);
    buf_add_str(out, ": ");
    buf_add_span(out, buf_span(&title));
    buf_release(&title);
}
