#include "alerts/notification.h"

#include "alerts/digest.h"
#include "base/json_member.h"
#include "base/logging.h"
#include "engine/alert_state.h"

const struct queue_view *notifier_queue(struct notifier *n) {
    if (!n->has_queue)
        n->has_queue = engine_queue(n->all.engine, watch_name(n->watch), &n->queue) == OK;
    return n->has_queue ? &n->queue : NULL;
}

const struct queue_view *notifier_refresh_queue(struct notifier *n) {
    n->has_queue = false;
    const struct queue_view *q = notifier_queue(n);
    if (q != NULL)
        watch_sample_deaths(n->watch, n->all.engine, q, n->now);
    return q;
}

bool notifier_is_snoozed(const struct notifier *n) {
    return n->now < n->watch->state.snoozed_until;
}

/* Returns the id of the message, or 0; the next pass then tries again. */
static uint64_t enqueue(struct notifier *n, const struct alert *alert, struct alert_route route,
                        struct span body) {
    if (alert->format != ALERT_PAGERDUTY)
        route.incident = 0;
    uint64_t id = 0;
    const enum err err =
        alerts_post_put(n->all.post, n->now, watch_name(n->watch), alert, &route, body, &id);
    if (err != OK)
        log_warn("cannot %s an alert: %s", route.resolves ? "resolve" : "raise", err_text(err));
    return id;
}

/* -- due and sent ---------------------------------------------------------------------------- */

/* `sent_at` is 0 before the first notification. One from before a restore may have been resolved after the backup. */
static bool is_notification_due(const struct notifier *n, const struct notification_kind *kind,
                                size_t i, int64_t sent_at, uint64_t message_id) {
    return sent_at == 0 || (n->now < sent_at && !kind->ignores_clock_reset) ||
           n->now - sent_at >= n->watch->alerts->items[i].repeat_ms ||
           engine_predates_restore(n->all.engine, n->now, sent_at) ||
           alerts_post_is_lost(n->all.engine, message_id, sent_at, n->now);
}

static uint64_t trigger(struct notifier *n, size_t i, struct alert_route route, struct span body) {
    const struct alert *alert = &n->watch->alerts->items[i];
    /* First, so that no trigger is durable without the incident that resolves it. */
    if (n->save != NULL)
        n->save(n->owner, n->watch);
    const uint64_t id = enqueue(n, alert, route, body);
    if (id != 0 && digest_applies(alert))
        digest_note_sent(n->digests, alert->kind, n->watch->alerts->receivers[i], n->now);
    return id;
}

static void send_condition(struct notifier *n, const struct notification_kind *kind, size_t i) {
    struct alert_told *history = &n->watch->told[i];
    uint64_t *last_id = kind->is_approval ? &history->approval_message_id : &history->message_id;
    const int64_t sent_at = kind->is_approval ? history->approval_at : history->at;
    const bool is_due =
        !notifier_is_snoozed(n) && is_notification_due(n, kind, i, sent_at, *last_id);
    struct buf body = {.max = ALERT_BODY_MAX};
    const size_t count = kind->condition.evaluate(n, i, is_due, &body);
    if (count > 0) {
        struct alert_route route = {0};
        if (!kind->is_pagerduty_only || n->watch->alerts->items[i].format == ALERT_PAGERDUTY)
            route.incident = kind->condition.open(n, i, buf_span(&body));
        const uint64_t message_id = trigger(n, i, route, buf_span(&body));
        if (message_id != 0) {
            *last_id = message_id;
            kind->condition.on_sent(n, i, count);
        }
    }
    buf_release(&body);
}

static uint64_t subject_of(const struct notification_kind *kind, const struct incident *x) {
    return !kind->names_subject ? 0 : x->has_shared_page ? x->id : x->cause;
}

/* One notification covers all subjects that share its id. */
static void mark_sent(struct notifier *n, uint64_t id, uint64_t message_id) {
    struct alert_state *state = &n->watch->state;
    for (struct incident *x = state->incidents; x < state->incidents + state->count; x++) {
        if (x->id == id) {
            x->until = n->now;
            x->message_id = message_id;
        }
    }
    state->is_changed = true;
}

void notification_send(struct notifier *n, const struct notification_kind *kind, size_t i,
                       struct incident *x) {
    const bool is_due = is_notification_due(n, kind, i, x->until, x->message_id);
    if (!kind->subjects.must_send(n, i, x, is_due))
        return;
    struct buf body = {.max = ALERT_BODY_MAX};
    const struct alert_route route = {.incident = x->id, .problem = subject_of(kind, x)};
    const uint64_t message_id =
        kind->subjects.write(n, i, x, &body) ? trigger(n, i, route, buf_span(&body)) : 0;
    buf_release(&body);
    if (message_id == 0)
        return;
    mark_sent(n, x->id, message_id);
    if (kind->subjects.on_sent != NULL)
        kind->subjects.on_sent(n, x);
}

void notifications_send(struct notifier *n, const struct notification_kind *kind, size_t i) {
    struct watch *w = n->watch;
    if (kind->condition.evaluate != NULL) {
        send_condition(n, kind, i);
        return;
    }
    if (notifier_is_snoozed(n) && kind->subjects.open_snoozed != NULL)
        kind->subjects.open_snoozed(n, i);
    if (notifier_is_snoozed(n) || !kind->subjects.open(n, i))
        return;
    for (size_t k = 0; k < w->state.count; k++) {
        if (incident_belongs_to(&w->state.incidents[k], w, i))
            notification_send(n, kind, i, &w->state.incidents[k]);
    }
}

/* -- clearing and resolved ------------------------------------------------------------------- */

/* True if the receiver keeps an incident of this kind open until it is told of its end. */
static bool has_incidents(const struct notification_kind *kind, const struct alert *alert) {
    return alert->format == ALERT_PAGERDUTY ||
           (alert->format == ALERT_JSON && kind->write_closure != NULL);
}

/* These functions return false if they must be tried again. */
static bool resolve_in_pagerduty(struct notifier *n, const struct notification_kind *kind,
                                 const struct alert *alert, const struct incident *x) {
    if (!incident_is_last(n->all, x) || (x->is_snoozed && x->until == 0))
        return true;
    struct alert_route route = {.incident = x->id, .resolves = true};
    struct buf body = {.max = ALERT_BODY_MAX};
    if (kind->resolves_with_recovery) {
        route.problem = subject_of(kind, x);
        (void)kind->write_recovery(n, 0, x, &body);
    } else {
        /* Without the member `queue`, the event stream does not take it for an alert. */
        struct json_writer json;
        json_writer_init(&json, &body);
        json_begin(&json, '{');
        member_put_text(&json, "resolved", span_str(alert_kind_name(alert->kind)));
        json_end(&json, '}');
    }
    const bool is_stored = enqueue(n, alert, route, buf_span(&body)) != 0;
    buf_release(&body);
    return is_stored;
}

/* Ends an incident whose subject has not recovered, for the receivers that keep incidents open. */
static bool close_incident(struct notifier *n, const struct notification_kind *kind,
                           const struct alert *alert, const struct incident *x) {
    if (alert->format == ALERT_PAGERDUTY)
        return resolve_in_pagerduty(n, kind, alert, x);
    const struct alert_route route = {
        .resolves = true, .outlives_alert = true, .problem = subject_of(kind, x)};
    struct buf body = {.max = ALERT_BODY_MAX};
    const bool is_done = !has_incidents(kind, alert) || x->until == 0 ||
                         !kind->write_closure(n, x, &body) ||
                         enqueue(n, alert, route, buf_span(&body)) != 0;
    buf_release(&body);
    return is_done;
}

static bool send_recovery(struct notifier *n, const struct notification_kind *kind, size_t i,
                          const struct incident *x) {
    const struct alert *alert = &n->watch->alerts->items[i];
    const struct alert_route route = {.resolves = true, .problem = subject_of(kind, x)};
    struct buf body = {.max = ALERT_BODY_MAX};
    const bool has_document = alert->format != ALERT_PAGERDUTY && x->until != 0 &&
                              kind->write_recovery != NULL && kind->write_recovery(n, i, x, &body);
    const bool is_done = has_document ? enqueue(n, alert, route, buf_span(&body)) != 0
                                      : close_incident(n, kind, alert, x);
    buf_release(&body);
    return is_done;
}

/* For an incident whose alert or queue is gone. `receiver` is NULL if it is not known any more. */
static bool end_orphan(struct notifier *n, const struct notification_kind *kind,
                       const struct alert *receiver, const struct incident *x) {
    if (receiver == NULL) {
        log_warn(
            "the alert of the incident %s is gone: if it is open at your pager, resolve it there",
            incident_key_of(x->id).text);
        return true;
    }
    if (has_incidents(kind, receiver))
        alerts_post_retire(n->all.post, receiver);
    return close_incident(n, kind, receiver, x);
}

/* After a restart with other settings, the receiver may remain with another kind of alert. */
static bool end_without_alert(struct notifier *n, const struct notification_kind *kind,
                              const struct incident *x) {
    const struct alert *receiver = alert_list_find_receiver(n->watch->alerts, x->receiver);
    const bool is_closed = end_orphan(n, kind, receiver, x);
    const struct span queue = watch_name(n->watch);
    if (receiver != NULL && is_closed)
        log_warn(
            "the incident %s is closed because its alert %s is gone: check the queue %.*s, which may not have recovered",
            incident_key_of(x->id).text, alert_kind_name(x->kind), (int)queue.n,
            (const char *)queue.p);
    return is_closed;
}

/* Returns true once the incident is resolved. */
static bool advance(struct notifier *n, const struct notification_kind *kind, struct incident *x) {
    struct watch *w = n->watch;
    const int i = alert_list_find(w->alerts, x->kind, x->receiver);
    const struct alert *retired = i < 0 ? alerts_post_find_retired(n->all.post, x->receiver) : NULL;
    if (retired != NULL) /* its resolution could not be stored when it was removed */
        return end_orphan(n, kind, retired, x);
    if (i < 0 && !kind->outlives_alert)
        return end_without_alert(n, kind, x);
    if (kind->persists(n, (size_t)i, x)) {
        x->clear_since = 0;
        return false;
    }
    const bool is_of_queue = watch_name(w).n > 0;
    if (is_of_queue && notifier_queue(n) == NULL)
        return end_orphan(n, kind, &w->alerts->items[i], x);
    if (x->clear_since == 0 || x->clear_since > n->now)
        x->clear_since = n->now;
    if (n->now - x->clear_since < kind->clear_ms)
        return false;
    if (i < 0)
        return end_orphan(n, kind, NULL, x);
    const bool is_stored = send_recovery(n, kind, (size_t)i, x);
    n->has_queue = false;
    if (!is_stored)
        return false;
    if (kind->repeats_on_return) {
        w->told[i].at = 0;
        w->told[i].opened = n->queue.breaker_opened; /* failed probes belong to this incident */
    }
    return true;
}

bool notification_review(struct notifier *n, const struct notification_kind *kind, size_t index) {
    struct alert_state *state = &n->watch->state;
    if (!advance(n, kind, &state->incidents[index]))
        return false;
    alert_state_remove(state, index);
    return true;
}

void notification_retire(struct notifier *n, const struct notification_kind *kind, size_t index,
                         const struct alert_list *next) {
    struct watch *w = n->watch;
    const struct incident *x = &w->state.incidents[index];
    const int i = alert_list_find(w->alerts, x->kind, x->receiver);
    if (i < 0 || alert_list_find(next, x->kind, x->receiver) >= 0)
        return;
    if (end_orphan(n, kind, &w->alerts->items[i], x))
        alert_state_remove(&w->state, index);
}
