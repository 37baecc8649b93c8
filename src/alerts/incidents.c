#include "alerts/incidents.h"

#include "base/hash.h"
#include "base/json_member.h"
#include "base/logging.h"

#include <inttypes.h>

/* Bridges a redrive whose letters fail again, and the first minute after a start, when no rate is known. */
#define CLEAR_MS 60000
#define INCIDENTS_PER_ALERT_MAX 8

static bool belongs_to(const struct incident *incident, const struct watch *w, size_t i) {
    return incident->kind == w->alerts->items[i].kind &&
           incident->receiver == w->alerts->receivers[i];
}

uint64_t incident_open(struct watch *w, size_t i, int64_t now) {
    const enum alert_kind kind = w->alerts->items[i].kind;
    const int64_t since = w->told[i].since;
    struct incident *incident = NULL;
    size_t count = 0;
    for (size_t k = 0; k < w->state.count; k++) {
        if (belongs_to(&w->state.incidents[k], w, i)) {
            incident = &w->state.incidents[k];
            count++;
        }
    }
    /* New causes get their own incident, because an acknowledged one notifies nobody. */
    if (incident == NULL || (alert_is_about_causes(kind) && incident->since != since &&
                             count < INCIDENTS_PER_ALERT_MAX)) {
        const uint64_t parts[] = {(uint64_t)now, kind, w->alerts->receivers[i]};
        const uint64_t id = hash64(span_of(parts, sizeof parts), hash64(watch_name(w), 0)) | 1;
        incident = alert_state_add(&w->state, (struct incident){.id = id,
                                                                .receiver = w->alerts->receivers[i],
                                                                .kind = kind,
                                                                .since = since});
    }
    incident->until = now;
    incident->clear_since = 0;
    w->state.is_changed = true;
    return incident->id;
}

static enum err post_resolution(const struct watch *w, const struct alert *alert, uint64_t incident,
                                struct alerts_post *post, int64_t now) {
    struct buf body = {.max = SIZE_MAX};
    struct json_writer json;
    json_writer_init(&json, &body);
    json_begin(&json, '{');
    /* Without the member `queue`, the event stream does not take it for an alert. */
    member_put_text(&json, "resolved", span_str(alert_kind_name(alert->kind)));
    json_end(&json, '}');
    const struct alert_route route = {.incident = incident, .resolves = true};
    const enum err err = alerts_post_put(post, now, watch_name(w), alert, &route, buf_span(&body));
    if (err != OK)
        log_warn("cannot resolve the incident nixie-%016" PRIx64 ": %s", incident, err_text(err));
    buf_release(&body);
    return err;
}

/* Returns true if the incident has ended. */
static bool review(struct watch *w, struct incident *incident, struct engine *e,
                   struct alerts_post *post, struct stopped_jobs *stopped, int64_t now) {
    const int i = alert_list_find(w->alerts, incident->kind, incident->receiver);
    struct queue_view q;
    if (i < 0 || engine_queue(e, watch_name(w), &q) != OK) {
        log_warn("the incident nixie-%016" PRIx64
                 " must be resolved in PagerDuty: its alert is gone",
                 incident->id);
        return true;
    }
    if (watch_persists(w, e, (size_t)i, &q, incident, stopped, now))
        incident->clear_since = 0;
    else if (incident->clear_since == 0)
        incident->clear_since = now;
    if (incident->clear_since == 0 || now - incident->clear_since < CLEAR_MS ||
        post_resolution(w, &w->alerts->items[i], incident->id, post, now) != OK)
        return false;
    if (!alert_is_about_causes(incident->kind))
        w->told[i].at = 0; /* a recurrence must not wait for the repeat interval */
    return true;
}

void incidents_review(struct watch *w, struct engine *e, struct alerts_post *post,
                      struct stopped_jobs *stopped, int64_t now) {
    for (size_t k = w->state.count; k-- > 0;) {
        if (review(w, &w->state.incidents[k], e, post, stopped, now))
            alert_state_remove(&w->state, k);
    }
}

void incidents_retire(struct watch *w, const struct alert_list *next, struct alerts_post *post,
                      int64_t now) {
    for (size_t k = w->state.count; k-- > 0;) {
        const struct incident *incident = &w->state.incidents[k];
        const int i = alert_list_find(w->alerts, incident->kind, incident->receiver);
        if (i < 0 || alert_list_find(next, incident->kind, incident->receiver) >= 0)
            continue;
        alerts_post_retire(post, &w->alerts->items[i]);
        if (post_resolution(w, &w->alerts->items[i], incident->id, post, now) == OK)
            alert_state_remove(&w->state, k);
    }
}
