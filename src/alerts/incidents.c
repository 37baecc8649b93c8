#include "alerts/incidents.h"

#include "base/hash.h"
#include "base/json_member.h"
#include "base/logging.h"
#include "model/fingerprint/title.h"
#include "sources/sources.h"

#include <inttypes.h>

/* Bridges a redrive whose letters fail again, and the first minute after a start, when no rate is known. */
#define CLEAR_MS 60000
#define INCIDENTS_PER_ALERT_MAX 8
#define JOINABLE_MS 300000

static bool belongs_to(const struct incident *incident, const struct watch *w, size_t i) {
    return incident->kind == w->alerts->items[i].kind &&
           incident->receiver == w->alerts->receivers[i];
}

/* Ignores values such as order numbers. 0 for an empty text. */
static uint64_t hash_title(struct span title) {
    if (title.n == 0)
        return 0;
    struct buf pattern = {.max = SIZE_MAX};
    title_hide_values(title, &pattern);
    const uint64_t hash = hash64(buf_span(&pattern), 0);
    buf_release(&pattern);
    return hash;
}

/* Identifies the error that an alert reports, independently of its queue. 0 if it reports none. */
static uint64_t hash_error(const struct watch *w, enum alert_kind kind, struct span document) {
    struct json *root = json_parse_stored(document);
    const struct json *causes = member_array(root, "causes");
    uint64_t hash = 0;
    if (kind == ALERT_BREAKER_OPENED) {
        hash = hash_title(member_text(root, "breaker_cause"));
    } else if (kind == ALERT_SOURCE_FAILING) {
        hash = hash_title(span_str(w->source->error));
    } else if (alert_is_about_causes(kind)) {
        for (size_t i = 0; i < json_count(causes); i++)
            hash += hash_title(member_text(json_at(causes, i), "title"));
    } else if ((kind == ALERT_RATE || kind == ALERT_DEAD_LETTER) && json_count(causes) > 0) {
        hash = hash_title(member_text(json_at(causes, 0), "title")); /* the largest */
    }
    json_free(root);
    return hash;
}

/* The id of another queue's recent incident for the same error, or else a new id. */
static uint64_t choose_id(const struct watch *w, size_t i, uint64_t error_hash,
                          struct incident_context all, int64_t now) {
    for (size_t k = 0; error_hash != 0 && k < all.count; k++) {
        const struct alert_state *other = &all.watches[k]->state;
        for (size_t n = 0; n < other->count; n++) {
            const struct incident *incident = &other->incidents[n];
            if (incident->error_hash == error_hash && now < incident->joinable_until &&
                belongs_to(incident, w, i) && alert_state_find(&w->state, incident->id) == NULL)
                return incident->id;
        }
    }
    const uint64_t parts[] = {(uint64_t)now, w->alerts->items[i].kind, w->alerts->receivers[i]};
    return hash64(span_of(parts, sizeof parts), hash64(watch_name(w), 0)) | 1;
}

uint64_t incident_open(struct watch *w, size_t i, struct span document, struct incident_context all,
                       int64_t now) {
    const enum alert_kind kind = w->alerts->items[i].kind;
    const int64_t since = w->state.cursors[i].since;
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
        const uint64_t error_hash =
            w->alerts->items[i].shares_incidents ? hash_error(w, kind, document) : 0;
        const uint64_t id = choose_id(w, i, error_hash, all, now);
        incident =
            alert_state_add(&w->state, (struct incident){.id = id,
                                                         .receiver = w->alerts->receivers[i],
                                                         .kind = kind,
                                                         .since = since,
                                                         .error_hash = error_hash,
                                                         .joinable_until = now + JOINABLE_MS});
    }
    incident->until = now;
    incident->clear_since = 0;
    w->state.is_changed = true;
    return incident->id;
}

static enum err post_resolution(const struct watch *w, const struct alert *alert, uint64_t incident,
                                struct incident_context all, int64_t now) {
    for (size_t k = 0; k < all.count; k++) {
        if (all.watches[k] != w && alert_state_find(&all.watches[k]->state, incident) != NULL)
            return OK; /* it continues in that queue */
    }
    struct buf body = {.max = SIZE_MAX};
    struct json_writer json;
    json_writer_init(&json, &body);
    json_begin(&json, '{');
    /* Without the member `queue`, the event stream does not take it for an alert. */
    member_put_text(&json, "resolved", span_str(alert_kind_name(alert->kind)));
    json_end(&json, '}');
    const struct alert_route route = {.incident = incident, .resolves = true};
    const enum err err =
        alerts_post_put(all.post, now, watch_name(w), alert, &route, buf_span(&body));
    if (err != OK)
        log_warn("cannot resolve the incident nixie-%016" PRIx64 ": %s", incident, err_text(err));
    buf_release(&body);
    return err;
}

/* Returns true if the incident has ended. */
static bool review(struct watch *w, struct incident *incident, struct engine *e,
                   struct incident_context all, struct stopped_jobs *stopped, int64_t now) {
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
        post_resolution(w, &w->alerts->items[i], incident->id, all, now) != OK)
        return false;
    if (!alert_is_about_causes(incident->kind))
        w->told[i].at = 0; /* a recurrence must not wait for the repeat interval */
    return true;
}

void incidents_review(struct watch *w, struct engine *e, struct incident_context all,
                      struct stopped_jobs *stopped, int64_t now) {
    for (size_t k = w->state.count; k-- > 0;) {
        if (review(w, &w->state.incidents[k], e, all, stopped, now))
            alert_state_remove(&w->state, k);
    }
}

void incidents_retire(struct watch *w, const struct alert_list *next, struct incident_context all,
                      int64_t now) {
    for (size_t k = w->state.count; k-- > 0;) {
        const struct incident *incident = &w->state.incidents[k];
        const int i = alert_list_find(w->alerts, incident->kind, incident->receiver);
        if (i < 0 || alert_list_find(next, incident->kind, incident->receiver) >= 0)
            continue;
        alerts_post_retire(all.post, &w->alerts->items[i]);
        if (post_resolution(w, &w->alerts->items[i], incident->id, all, now) == OK)
            alert_state_remove(&w->state, k);
    }
}
