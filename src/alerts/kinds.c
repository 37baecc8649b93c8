#include "alerts/kinds.h"

#include "alerts/causes.h"
#include "alerts/objective.h"
#include "alerts/unhealthy.h"

#include <sys/param.h>

/* Bridges a redrive whose letters fail again, and the first minute after a start, when no rate is known. */
#define CLEAR_MS 60000
/* PagerDuty notifies nobody of an incident that is resolved at once. */
#define MISSED_PAGE_MS (15 * 60000)
#define RESTORED_MS 3600000

/* -- evidence -------------------------------------------------------------------------------- */

static bool keeps_failing(const struct watch *w, const struct incident *x, struct engine *e,
                          int64_t now) {
    const struct health h = engine_health(e, now, watch_name(w));
    struct group_view g;
    const bool is_known = engine_group(e, now, x->cause, &g) == OK;
    if (is_known && g.retrying.is_steady && !g.rules->is_muted)
        return true;
    if (h.failure_rule == HEALTH_RULE_NONE)
        return h.awaits_success;
    if (!is_known)
        return true; /* a new mask has changed its key */
    /* On a quiet queue, the window may show only another cause of the same outage. */
    return group_is_involved(&g) || h.succeeded_at < MAX(g.last_seen, g.retrying.last_failed_at);
}

/* The protection stores no evidence, nor does release 0.7 or a server with a full disk.
 * Until a message succeeds, unfinished work and dead letters stand in for it. */
static bool awaits_evidence(const struct incident *x, struct engine *e, const struct queue_view *q,
                            int64_t now) {
    const bool needs_evidence = x->kind == ALERT_FAILING || x->kind == ALERT_UNHEALTHY ||
                                (x->kind == ALERT_BREAKER_OPENED && q->effective->protects);
    const int64_t age = now - x->restored_at;
    if (!needs_evidence || x->restored_at == 0 || age >= HEALTH_KEPT_MS)
        return false;
    const bool has_remains = q->ready + q->retrying + q->dead_letters > 0;
    return age < HEALTH_WINDOW_MS ||
           (has_remains && engine_health(e, now, q->name).succeeded_at < x->restored_at) ||
           (age < RESTORED_MS && error_continues(e, now, q->name, x->errors.hashes[0],
                                                 MAX(x->restored_at, now - HEALTH_STALL_MS)));
}

static bool holds_or_awaits_evidence(struct notifier *n, struct incident *x, bool holds) {
    x->restored_at = holds ? 0 : MIN(x->restored_at, n->now);
    return holds || awaits_evidence(x, n->all.engine, &n->queue, n->now);
}

/* -- conditions, announcements of causes, and requests for approval -------------------------- */

static size_t evaluate_condition(struct notifier *n, size_t i, bool is_due, struct buf *body) {
    const struct queue_view *q = notifier_refresh_queue(n);
    return q != NULL && watch_ask(n->watch, n->all.engine, i, q, n->stopped, is_due, n->now, body);
}

static size_t evaluate_causes(struct notifier *n, size_t i, bool is_due, struct buf *body) {
    return watch_has_news(n->watch, i, n->now) && is_due ? evaluate_condition(n, i, true, body) : 0;
}

static uint64_t open_condition(struct notifier *n, size_t i, struct span document) {
    return incident_open(n->watch, i, document, n->all, n->now);
}

static void on_condition_sent(struct notifier *n, size_t i, size_t count) {
    (void)count;
    watch_told(n->watch, i, &n->queue, n->now);
}

static bool condition_persists(struct notifier *n, size_t i, struct incident *x) {
    const struct queue_view *q = notifier_queue(n);
    return q != NULL &&
           holds_or_awaits_evidence(
               n, x, watch_persists(n->watch, n->all.engine, i, q, x, n->stopped, n->now));
}

static size_t evaluate_approval(struct notifier *n, size_t i, bool is_due, struct buf *body) {
    if (notifier_is_snoozed(n) || notifier_refresh_queue(n) == NULL)
        return 0;
    return watch_ask_approval(n->watch, n->all.engine, i, &n->queue, n->stopped, is_due, n->now,
                              body);
}

static uint64_t open_approval(struct notifier *n, size_t i, struct span document) {
    (void)document;
    return incident_open_approval(n->watch, i, n->now);
}

static void on_approval_sent(struct notifier *n, size_t i, size_t count) {
    n->watch->told[i].approval_at = n->now;
    n->watch->told[i].approvals = count;
}

/* -- failing causes and unhealthy queues ----------------------------------------------------- */

static bool open_failing(struct notifier *n, size_t i) {
    if (engine_failing_causes(n->all.engine, n->now, watch_name(n->watch)) == 0)
        return false;
    incidents_open_failing(n->watch, i, n->all, n->now);
    return true;
}

static bool must_send_failing(struct notifier *n, size_t i, const struct incident *x, bool is_due) {
    struct engine *e = n->all.engine;
    return is_due && cause_is_failing(e, n->now, x->cause) &&
           !(watch_tells_chat(n->watch, i) && cause_is_known(n->watch, e, x->cause, n->now) &&
             engine_health(e, n->now, watch_name(n->watch)).outage_since == 0);
}

static bool write_incident(struct notifier *n, size_t i, const struct incident *x,
                           struct buf *body) {
    const struct queue_view *q = notifier_refresh_queue(n);
    if (q != NULL)
        watch_write_incident(n->watch, n->all.engine, i, q, x->id, n->now, body);
    return q != NULL;
}

static bool failing_persists(struct notifier *n, size_t i, struct incident *x) {
    (void)i;
    return notifier_queue(n) != NULL &&
           holds_or_awaits_evidence(n, x, keeps_failing(n->watch, x, n->all.engine, n->now));
}

static bool open_unhealthy(struct notifier *n, size_t i) {
    const struct health health = engine_health(n->all.engine, n->now, watch_name(n->watch));
    if (!health_has_current_problem(&health))
        return false;
    unhealthy_open_incidents(n->watch, i, &health, n->all, n->now);
    return true;
}

static bool must_send_unhealthy(struct notifier *n, size_t i, const struct incident *x,
                                bool is_due) {
    (void)n;
    (void)i;
    (void)x;
    return is_due;
}

static bool stays_unhealthy(struct notifier *n, size_t i, struct incident *x) {
    if (notifier_queue(n) == NULL)
        return false;
    const bool has_cleared = x->clear_since != 0 && n->now - x->clear_since >= CLEAR_MS;
    return holds_or_awaits_evidence(n, x,
                                    unhealthy_persists(n->watch, i, x, n->all.engine, n->now)) ||
           unhealthy_awaits_recovery(n->watch, i, x, has_cleared, n->all.engine, n->now);
}

/* The queue has recovered when its last subject ends. */
static bool write_healthy(struct notifier *n, size_t i, const struct incident *x,
                          struct buf *body) {
    if (incident_parts_of(n->watch, i).count > 1)
        return false;
    watch_write_incident(n->watch, n->all.engine, i, &n->queue, x->id, n->now, body);
    return true;
}

/* -- objectives ------------------------------------------------------------------------------ */

static bool open_pages(struct notifier *n, size_t i) {
    objective_open_pages(n->watch, i, n->all, n->now);
    return true;
}

static void open_snoozed_pages(struct notifier *n, size_t i) {
    objective_open_snoozed_pages(n->watch, i, n->all, n->now);
}

static bool must_send_page(struct notifier *n, size_t i, const struct incident *x, bool is_due) {
    return objective_must_send(n->watch, i, n->all.engine, x, is_due) ||
           (x->until == 0 && objective_was_missed(n->watch, i, n->all.engine, x, n->now));
}

static bool write_page(struct notifier *n, size_t i, const struct incident *x, struct buf *body) {
    const struct queue_view *q = notifier_refresh_queue(n);
    if (q == NULL)
        return false;
    if (objective_page_state(n->watch, n->all.engine, x) == PAGE_OPEN)
        objective_write_page(n->watch, n->all.engine, i, q, x, n->now, body);
    else
        objective_write_end(n->watch, n->all, i, q, x, false, n->now, body);
    return true;
}

static void on_page_sent(struct notifier *n, struct incident *x) {
    objective_note_sent(n->watch, n->all.engine, x);
}

/* In the format `json`, the end of a merged page would read as a recovery. It therefore waits for the page that continues it, as long
 * as the queue's record has room. */
static bool keeps_merged_pages(struct watch *w, size_t i) {
    return w->alerts->items[i].format == ALERT_JSON &&
           incident_parts_of(w, i).count <= PARTS_PER_ALERT_MAX - INCIDENTS_PER_ALERT_MAX;
}

static bool page_persists(struct notifier *n, size_t i, struct incident *x) {
    const enum page_state state = objective_page_state(n->watch, n->all.engine, x);
    return state == PAGE_OPEN || (state == PAGE_MERGED && keeps_merged_pages(n->watch, i)) ||
           ((x->until == 0 || n->now - x->until < MISSED_PAGE_MS) &&
            objective_was_missed(n->watch, i, n->all.engine, x, n->now));
}

static bool write_page_recovery(struct notifier *n, size_t i, const struct incident *x,
                                struct buf *body) {
    if (objective_page_state(n->watch, n->all.engine, x) != PAGE_ENDED)
        return false;
    objective_write_end(n->watch, n->all, i, &n->queue, x, true, n->now, body);
    return true;
}

static bool write_page_closure(struct notifier *n, const struct incident *x, struct buf *body) {
    objective_write_closure(n->watch, n->all, notifier_queue(n), x, n->now, body);
    return true;
}

/* -- the table ------------------------------------------------------------------------------- */

static const struct notification_kind condition = {
    .condition = {evaluate_condition, open_condition, on_condition_sent},
    .persists = condition_persists,
    .clear_ms = CLEAR_MS,
    .repeats_on_return = true,
};

static const struct notification_kind loss = {
    .condition = {evaluate_condition, open_condition, on_condition_sent},
    .persists = condition_persists,
    .clear_ms = CLEAR_MS,
    .is_event = true,
    .repeats_on_return = true,
};

static const struct notification_kind announcement = {
    .condition = {evaluate_causes, open_condition, on_condition_sent},
    .persists = condition_persists,
    .clear_ms = CLEAR_MS,
    .is_prompt = true,
    .is_event = true,
    .is_pagerduty_only = true,
};

static const struct notification_kind approval = {
    .condition = {evaluate_approval, open_approval, on_approval_sent},
    .persists = condition_persists,
    .clear_ms = CLEAR_MS,
    .is_approval = true,
    .is_pagerduty_only = true,
};

static const struct notification_kind failing = {
    .subjects = {open_failing, must_send_failing, write_incident, NULL, NULL},
    .persists = failing_persists,
    .clear_ms = CLEAR_MS,
    .is_prompt = true,
    .repeats_on_return = true,
};

static const struct notification_kind unhealthy = {
    .subjects = {open_unhealthy, must_send_unhealthy, write_incident, NULL, NULL},
    .persists = stays_unhealthy,
    .write_recovery = write_healthy,
    .clear_ms = CLEAR_MS,
    .is_prompt = true,
    .is_reviewed_first = true,
    .repeats_on_return = true,
};

static const struct notification_kind objective = {
    .subjects = {open_pages, must_send_page, write_page, on_page_sent, open_snoozed_pages},
    .persists = page_persists,
    .write_recovery = write_page_recovery,
    .write_closure = write_page_closure,
    .is_prompt = true,
    .is_reviewed_first = true,
    .repeats_on_return = true,
    .names_subject = true,
};

static const struct notification_kind *const kinds[ALERT_KIND_COUNT] = {
    [ALERT_DEAD_LETTER] = &condition,    [ALERT_RATE] = &condition,
    [ALERT_NEW_GROUP] = &announcement,   [ALERT_REGRESSED_GROUP] = &announcement,
    [ALERT_OLDEST_AGE] = &condition,     [ALERT_SOONEST_EXPIRY] = &condition,
    [ALERT_BREAKER_OPENED] = &condition, [ALERT_REDRIVE_STOPPED] = &condition,
    [ALERT_SOURCE_FAILING] = &condition, [ALERT_SOURCE_LAG] = &condition,
    [ALERT_SOURCE_LOST] = &loss,         [ALERT_CONSUMER_STALLED] = &condition,
    [ALERT_FAILING] = &failing,          [ALERT_WAITING] = &condition,
    [ALERT_UNHEALTHY] = &unhealthy,      [ALERT_OBJECTIVE] = &objective,
};

const struct notification_kind *notification_kind_of(enum alert_kind kind, bool is_approval) {
    return is_approval ? &approval : kinds[kind];
}
