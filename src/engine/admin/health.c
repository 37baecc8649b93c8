#include "engine/health.h"

#include "diagnosis/fingerprint/title.h"
#include "engine/admin/health.h"
#include "engine/admin/queue_views.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/guard.h"
#include "engine/inspect/causes/failing.h"
#include "engine/inspect/causes/present_host.h"
#include "engine/inspect/causes/retry_views.h"
#include "engine/inspect/causes/safe_titles.h"
#include "engine/inspect/handlers.h"
#include "engine/inspect/objective_facts.h"
#include "engine/inspect/routing/role.h"
#include "engine/memory.h"
#include "engine/queues.h"
#include "engine/schedules.h"
#include "engine/store/cause_status.h"
#include "engine/store/damage.h"
#include "engine/store/source_records.h"
#include "model/dialect/mapping.h"
#include "model/policy/push_policy.h"

#include <sys/param.h>

bool health_is_downtime_cause(const struct engine *e, const struct retry_cause *c) {
    enum { FIRST_TIMERS_MS = 2000 };
    return c->image.last_seen <= e->first_tick_at + FIRST_TIMERS_MS &&
           span_equal_str(c->image.error_class, reason_name(REASON_LEASE_EXPIRED));
}

uint64_t health_retried_cause(const struct engine *e, const struct queue *q) {
    const struct retry_cause *top = NULL;
    bool is_top_muted = false;
    for (const struct retry_cause *c = NULL; (c = retry_cause_next(&e->st, q, c));) {
        if (c->count == 0 || health_is_downtime_cause(e, c))
            continue;
        const bool is_muted = retrying_rules(e, c)->is_muted;
        if (top == NULL || (is_muted != is_top_muted ? is_top_muted : c->count > top->count)) {
            top = c;
            is_top_muted = is_muted;
        }
    }
    return top != NULL ? top->image.key : 0;
}

static bool has_outage(const struct engine *e, const struct queue *q, int64_t now) {
    const struct slowdown slowdown = slowdown_of(q);
    if (slowdown.kind == SLOWDOWN_OUTAGE || slowdown.kind == SLOWDOWN_BREAKER ||
        slowdown.kind == SLOWDOWN_THROTTLED || slowdown.is_only_worker)
        return true;
    if (q->guard == NULL || health_retried_cause(e, q) == 0)
        return false;
    /* These count messages, and the same few may be failing again and again. */
    const struct outcome_counts counts = evidence_counts(&q->guard->health, now);
    return now - q->guard->health.failed_at < HEALTH_WINDOW_MS &&
           (counts.succeeded == 0 || counts.failed > counts.succeeded);
}

void health_add_backlog(const struct engine *e, const struct queue *q, struct health_facts *f) {
    const struct objectives objectives = queue_objectives(e, q);
    const bool has_rules = !objective_replaces_rules(&objectives, OBJECTIVE_FINISH);
    const bool is_late = f->objectives.late_since != 0;
    if (q->ready == 0 || !(has_rules || is_late))
        return;
    const int64_t oldest = queue_oldest_ready_at(e, q);
    if (has_rules && f->now - oldest >= HEALTH_STALL_MS &&
        role_needs_workers(queue_role_of(&e->st, q)))
        f->waiting_since = oldest;
    else if (!is_late)
        return;
    const struct effective_policy *p = &q->effective;
    const struct queue_view view = {.name = span_of(q->name, q->name_bytes),
                                    .created_at = q->created_at,
                                    .claimed_at = q->claimed_at,
                                    .oldest_ready_at = oldest,
                                    .ready = q->ready,
                                    .waiting = q->watchers,
                                    .count[STATE_PROCESSING] = q->count[STATE_PROCESSING]};
    if (engine_queue_unattended(e, f->now, &view) != 0) /* a restart is no request for work */
        f->absent_since = MAX(oldest, MAX(q->created_at, q->claimed_at));
    f->processing = q->count[STATE_PROCESSING];
    f->started_at = e->first_tick_at;
    f->attempt_ms = MAX(MAX(p->base.lease_ms, p->attempt_max_ms),
                        q->guard != NULL ? 2 * q->guard->usual_attempt_ms : 0);
    f->is_limited = limits_hold_back(q, f->now);
    f->has_outage = is_late && has_outage(e, q, f->now);
    f->trend = q->trend;
    f->long_trend = q->long_trend;
    f->deliveries = q->deliveries;
    f->has_fallen_behind = q->has_fallen_behind;
}

/* A blocked producer does not try again, so a refusal lasts while the server is full. A large message can be refused before that. */
struct producer_refusal health_refusal_of(const struct engine *e, const struct queue *q,
                                          int64_t now) {
    const struct producer_refusal *r = &q->refusal;
    if (r->since == 0 || engine_memory_is_full(e) || !log_has_room(e->log, LOG_USE_ACCEPT, 0))
        return *r;
    const bool is_over =
        q->ledger.accepted != r->accepted || (uint64_t)(now - r->last_at) >= HEALTH_LINGER_MS;
    if (is_over)
        return (struct producer_refusal){0};
    return *r;
}

static void add_broken_schedule(void *ctx, const struct schedule_fault *fault) {
    struct broken_schedules *broken = ctx;
    if (broken->count++ == 0 || fault->since > broken->newest.since)
        broken->newest = *fault;
}

struct health engine_health(const struct engine *e, int64_t now, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (q == NULL || q->deleted_at != 0)
        return (struct health){0};
    const struct queue_failures failures = queue_failures_of(e, q, now);
    struct health_facts f = failure_facts_of(e, q, now, &failures);
    f.paused_at = q->paused_at;
    f.is_endpoint_gone =
        q->paused_at != 0 &&
        span_equal_str(span_of(q->pause_texts + q->paused_by_bytes, q->pause_reason_bytes),
                       PUSH_GONE_REASON);
    f.refusal = health_refusal_of(e, q, now);
    health_add_backlog(e, q, &f);
    if (q->schedules != NULL)
        engine_schedule_faults(e, now, queue, add_broken_schedule, &f.schedules);
    struct health h = health_judge(&f);
    h.cause = h.rule != HEALTH_RULE_NONE && h.rule == h.failure_rule ? failures.top_cause : 0;
    if (h.rule == HEALTH_RULE_SCHEDULE)
        h.cause = h.schedules.newest.cause;
    if (h.rule == HEALTH_RULE_UNATTENDED)
        h.cause = h.objectives.unattended.cause;
    return h;
}

struct span engine_cause_title(const struct engine *e, uint64_t key) {
    const struct group *g = key != 0 ? cause_primary(&e->st, key) : NULL;
    const struct retry_cause *c = key != 0 ? retry_cause_by_key(&e->st, key) : NULL;
    return cause_shown_title(&e->st, g, c);
}

void engine_cause_alert_title(struct engine *e, uint64_t key, struct span title, bool shows_values,
                              struct buf *out) {
    struct buf path = {.max = SIZE_MAX};
    for (const struct group *g = NULL; path.n == 0 && (g = cause_next_in(&e->st, key, NULL, g));) {
        const struct queue *q = queue_at(&e->st, g->queue);
        const bool is_collected = source_definition(e, queue_name(q)) != NULL;
        /* A label has the name of its header, so the title can stand in for a letter's headers. */
        if (is_collected || q->effective.is_error_queue)
            error_mapping_add_handler_path(handler_mapping(e, q, is_collected), title, &path);
    }
    const struct group *g = cause_primary(&e->st, key);
    const struct retry_cause *c = retry_cause_by_key(&e->st, key);
    struct record_group cause = g != NULL   ? g->image
                                : c != NULL ? c->image
                                            : (struct record_group){0};
    cause.title = title;
    const struct page_title page = {.shows_values = shows_values,
                                    .is_servers_text = cause_lacks_error(&cause) ||
                                                       span_equal_str(title, OTHER_CAUSES_TITLE),
                                    .safe_title = shows_values ? title : safe_titles_get(e, key),
                                    .has_trace = cause.culprit.n > 0,
                                    .error_class = cause.error_class,
                                    .handler_path = buf_span(&path)};
    title_for_page(title, &page, out);
    present_host_put(e, key, out);
    buf_release(&path);
}

int64_t engine_acknowledged_until(const struct engine *e, uint64_t key) {
    const struct group *g = cause_primary(&e->st, key);
    return g != NULL ? cause_acknowledged_until(&e->st, g) : 0;
}

struct span engine_health_error(const struct engine *e, const struct health *h) {
    return engine_cause_title(e, h->cause);
}

struct objective_view engine_objectives(const struct engine *e, int64_t now, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (q == NULL || q->deleted_at != 0)
        return (struct objective_view){0};
    const struct objective_facts facts = objective_facts_of(e, q, now);
    const struct oldest_due oldest = queue_oldest_due(&e->st, q);
    struct objective_view view = {
        .declared = facts.declared,
        .oldest_due_ms = oldest_due_age_ms(&oldest, now),
        .excess = (double)facts.excess.amount / EXCESS_PER_LETTER,
        .misses_finish_time = facts.late_since != 0 || facts.drops.late_since != 0,
        .limit = facts.limit,
        .silent_ms = facts.silent_ms,
        .misses_triage_time = facts.unattended.letters > 0 && facts.declared.triage_ms != 0,
        .misses_death_limit = facts.excess.failing_since != 0,
        .misses_success_time =
            facts.declared.success_ms != 0 && facts.silent_ms >= facts.declared.success_ms};
    view.lacks_successes = q->objective_state.incidents.lacks_successes;
    if (q->guard != NULL)
        view.last_hour = finish_window_sum(&q->guard->finishes, now);
    return view;
}
