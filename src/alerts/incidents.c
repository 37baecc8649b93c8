#include "alerts/incidents.h"

#include "alerts/causes.h"
#include "alerts/objective.h"
#include "alerts/unhealthy.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/logging.h"
#include "diagnosis/fingerprint/title.h"
#include "sources/runner/sources.h"

#include <inttypes.h>
#include <sys/param.h>

/* Bridges a redrive whose letters fail again, and the first minute after a start, when no rate is known. */
#define CLEAR_MS 60000
#define JOINABLE_MS 300000
#define RESTORED_MS 3600000

bool incident_belongs_to(const struct incident *incident, const struct watch *w, size_t i) {
    return incident->kind == w->alerts->items[i].kind &&
           incident->receiver == w->alerts->receivers[i] && !incident->is_approval;
}

/* The errors that an alert reports, independently of its queue. */
static struct error_set errors_of(const struct watch *w, enum alert_kind kind,
                                  struct span document) {
    struct json *root = json_parse_stored(document);
    const struct json *causes = member_array(root, "causes");
    struct error_set errors = {0};
    if (kind == ALERT_BREAKER_OPENED) {
        errors.hashes[0] = title_error_hash(member_text(root, "breaker_cause"));
    } else if (kind == ALERT_SOURCE_FAILING) {
        errors.hashes[0] = title_error_hash(span_str(w->source->error));
    } else if (alert_is_about_causes(kind)) {
        for (size_t i = 0; i < json_count(causes) && i < ALERT_CAUSES_SHOWN; i++)
            errors.hashes[i] = title_error_hash(member_text(json_at(causes, i), "title"));
    } else if ((kind == ALERT_RATE || kind == ALERT_DEAD_LETTER || kind == ALERT_WAITING) &&
               json_count(causes) > 0) {
        errors.hashes[0] = title_error_hash(member_text(json_at(causes, 0), "title"));
    }
    json_free(root);
    return errors;
}

static bool is_joinable(const struct incident *incident, uint64_t error, struct engine *e,
                        int64_t now) {
    bool has_error = false;
    for (size_t n = 0; n < ALERT_CAUSES_SHOWN; n++)
        has_error |= incident->errors.hashes[n] == error;
    /* After a merge or a restart, the failures of a cause can continue under another key. */
    return has_error &&
           (now < incident->joinable_until ||
            (incident->kind == ALERT_FAILING && !cause_is_failing(e, now, incident->cause)));
}

/* The id of an incident of `other` that alert i of `w` can join with this error, or 0. */
static uint64_t find_in(const struct watch *other, const struct watch *w, size_t i, uint64_t error,
                        struct engine *e, int64_t now) {
    for (size_t k = 0; k < other->state.count; k++) {
        const struct incident *incident = &other->state.incidents[k];
        if (incident_belongs_to(incident, w, i) && is_joinable(incident, error, e, now))
            return incident->id;
    }
    return 0;
}

static bool shares_incidents(const struct watch *w, enum alert_kind kind, uint64_t receiver) {
    const int i = alert_list_find(w->alerts, kind, receiver);
    return i >= 0 && w->alerts->items[i].shares_incidents;
}

static uint64_t find_shared(const struct watch *w, size_t i, uint64_t error,
                            struct incident_context all, int64_t now) {
    const struct alert *alert = &w->alerts->items[i];
    uint64_t id = 0;
    for (size_t k = 0; id == 0 && alert->shares_incidents && k < all.count; k++) {
        if (shares_incidents(all.watches[k], alert->kind, w->alerts->receivers[i]))
            id = find_in(all.watches[k], w, i, error, all.engine, now);
    }
    return id;
}

static uint64_t find_joinable(const struct watch *w, size_t i, uint64_t error,
                              struct incident_context all, int64_t now) {
    const uint64_t id = find_in(w, w, i, error, all.engine, now);
    return id != 0 ? id : find_shared(w, i, error, all, now);
}

/* The id of the first error's incident if every error has one. Otherwise 0, and only the new errors remain in the set. */
static uint64_t match_errors(const struct watch *w, size_t i, struct error_set *errors,
                             struct incident_context all, int64_t now) {
    struct error_set unmatched = {0};
    size_t count = 0;
    uint64_t first = 0;
    for (size_t n = 0; n < ALERT_CAUSES_SHOWN && errors->hashes[n] != 0; n++) {
        const uint64_t id = find_joinable(w, i, errors->hashes[n], all, now);
        if (id == 0)
            unmatched.hashes[count++] = errors->hashes[n];
        first = n == 0 ? id : first;
    }
    if (count == 0)
        return first;
    *errors = unmatched;
    return 0;
}

struct incident_parts incident_parts_of(struct watch *w, size_t i) {
    struct incident_parts parts = {0};
    for (size_t k = 0; k < w->state.count; k++) {
        struct incident *part = &w->state.incidents[k];
        if (!incident_belongs_to(part, w, i))
            continue;
        parts.newest = part;
        parts.count++;
        parts.incidents += alert_state_find(&w->state, part->id) == part;
    }
    return parts;
}

static uint64_t new_id(const struct watch *w, const struct incident *part, int64_t now) {
    const uint64_t seed[] = {(uint64_t)now, part->kind, part->receiver, part->cause};
    return hash64(span_of(seed, sizeof seed), hash64(watch_name(w), 0)) | 1;
}

struct incident *incident_add_part(struct watch *w, size_t i, struct incident part,
                                   struct incident_context all, int64_t now) {
    const struct incident_parts parts = incident_parts_of(w, i);
    part.kind = w->alerts->items[i].kind;
    part.receiver = w->alerts->receivers[i];
    part.joinable_until = now + JOINABLE_MS;
    part.id = match_errors(w, i, &part.errors, all, now);
    if (part.id == 0 && parts.incidents >= INCIDENTS_PER_ALERT_MAX)
        part.id = parts.newest->id;
    if (part.id == 0)
        part.id = new_id(w, &part, now);
    /* A long outage extends its part, so that room remains for other errors. */
    if (part.cause == 0 && parts.count > 0 && parts.newest->id == part.id) {
        parts.newest->joinable_until = part.joinable_until;
        return parts.newest;
    }
    return alert_state_add(&w->state, part);
}

void incident_add_page(struct watch *w, size_t i, struct incident part, bool may_share,
                       struct incident_context all, int64_t now) {
    part.kind = w->alerts->items[i].kind;
    part.receiver = w->alerts->receivers[i];
    part.joinable_until = now + JOINABLE_MS;
    if (may_share && part.errors.hashes[0] != 0)
        part.id = find_shared(w, i, part.errors.hashes[0], all, now);
    if (part.id == 0 || alert_state_find(&w->state, part.id) != NULL)
        part.id = new_id(w, &part, now);
    (void)alert_state_add(&w->state, part);
}

uint64_t incident_open(struct watch *w, size_t i, struct span document, struct incident_context all,
                       int64_t now) {
    const struct alert *alert = &w->alerts->items[i];
    const struct incident_parts parts = incident_parts_of(w, i);
    struct incident *incident = parts.newest, part = {.since = w->state.cursors[i].since};
    /* New causes get their own incident, because an acknowledged one notifies nobody. */
    if (incident == NULL || (alert_is_about_causes(alert->kind) && incident->since != part.since &&
                             parts.count < PARTS_PER_ALERT_MAX)) {
        if (alert->shares_incidents)
            part.errors = errors_of(w, alert->kind, document);
        incident = incident_add_part(w, i, part, all, now);
    }
    incident->until = now;
    incident->clear_since = 0;
    w->state.is_changed = true;
    return incident->id;
}

uint64_t incident_open_approval(struct watch *w, size_t i, int64_t now) {
    const uint64_t receiver = w->alerts->receivers[i];
    for (size_t k = 0; k < w->state.count; k++) {
        struct incident *incident = &w->state.incidents[k];
        if (incident->is_approval && incident->receiver == receiver) {
            incident->clear_since = 0;
            return incident->id;
        }
    }
    const uint64_t seed[] = {(uint64_t)now, receiver};
    const uint64_t id = hash64(span_of(seed, sizeof seed), hash64(watch_name(w), 0)) | 1;
    (void)alert_state_add(&w->state, (struct incident){.id = id,
                                                       .receiver = receiver,
                                                       .kind = ALERT_REDRIVE_STOPPED,
                                                       .is_approval = true,
                                                       .until = now});
    return id;
}

/* -- failing causes -------------------------------------------------------------------------- */

struct failing_search {
    struct watch *watch;
    size_t alert;
    struct incident_context all;
    int64_t now;
};

static void open_if_failing(void *ctx, const struct group_view *g) {
    const struct failing_search *s = ctx;
    if (!group_is_failing(g))
        return;
    const struct incident part = {.cause = g->key, .errors.hashes = {title_error_hash(g->title)}};
    size_t count = 0;
    bool is_known_error = false;
    for (size_t k = 0; k < s->watch->state.count; k++) {
        const struct incident *other = &s->watch->state.incidents[k];
        if (!incident_belongs_to(other, s->watch, s->alert))
            continue;
        if (other->cause == part.cause)
            return;
        count++;
        is_known_error |= other->errors.hashes[0] == part.errors.hashes[0];
    }
    /* An outage with many causes leaves room for other errors. */
    if (count < PARTS_PER_ALERT_MAX - (is_known_error ? INCIDENTS_PER_ALERT_MAX : 0))
        (void)incident_add_part(s->watch, s->alert, part, s->all, s->now);
}

void incidents_open_failing(struct watch *w, size_t i, struct incident_context all, int64_t now) {
    struct failing_search s = {.watch = w, .alert = i, .all = all, .now = now};
    const struct group_query query = {
        .queue = watch_name(w), .with_empty = true, .with_retrying = true, .limit = SIZE_MAX};
    uint64_t ignored;
    engine_groups(all.engine, now, &query, open_if_failing, &s, &ignored);
}

/* -- triggers of failing causes and unhealthy queues ----------------------------------------- */

uint64_t incident_next_due(const struct watch *w, size_t i, struct engine *e, int64_t now) {
    for (size_t k = 0; k < w->state.count; k++) {
        const struct incident *part = &w->state.incidents[k];
        const bool is_recent = part->until != 0 && part->until <= now &&
                               now < part->until + w->alerts->items[i].repeat_ms;
        if (incident_belongs_to(part, w, i) && !is_recent &&
            (part->kind == ALERT_UNHEALTHY || cause_is_failing(e, now, part->cause)))
            return part->id;
    }
    return 0;
}

void incident_note_triggered(struct watch *w, uint64_t id, int64_t now) {
    for (size_t k = 0; k < w->state.count; k++) {
        if (w->state.incidents[k].id == id)
            w->state.incidents[k].until = now;
    }
    w->state.is_changed = true;
}

/* -- resolving ------------------------------------------------------------------------------- */

static bool has_other_part(const struct incident *part, struct incident_context all) {
    for (size_t k = 0; k < all.count; k++) {
        const struct alert_state *state = &all.watches[k]->state;
        for (size_t n = 0; n < state->count; n++) {
            if (state->incidents[n].id == part->id && &state->incidents[n] != part)
                return true;
        }
    }
    return false;
}

static enum err post_resolution(const struct watch *w, const struct alert *alert,
                                const struct incident *part, struct incident_context all,
                                int64_t now) {
    if (alert->format != ALERT_PAGERDUTY || has_other_part(part, all))
        return OK;
    struct buf body = {.max = SIZE_MAX};
    struct json_writer json;
    json_writer_init(&json, &body);
    json_begin(&json, '{');
    /* Without the member `queue`, the event stream does not take it for an alert. */
    member_put_text(&json, "resolved", span_str(alert_kind_name(alert->kind)));
    json_end(&json, '}');
    const struct alert_route route = {.incident = part->id, .resolves = true};
    const enum err err =
        alerts_post_put(all.post, now, watch_name(w), alert, &route, buf_span(&body), NULL);
    if (err != OK)
        log_warn("cannot resolve the incident nixie-%016" PRIx64 ": %s", part->id, err_text(err));
    buf_release(&body);
    return err;
}

/* In the formats without incidents, one message follows each page of ALERT_OBJECTIVE, and the last part of ALERT_UNHEALTHY. */
static enum err post_recovery(struct watch *w, size_t i, const struct queue_view *q,
                              const struct incident *part, struct incident_context all,
                              int64_t now) {
    const struct alert *alert = &w->alerts->items[i];
    const bool is_page = alert->kind == ALERT_OBJECTIVE;
    const bool has_recovered =
        is_page ? objective_page_state(w, all.engine, part) == PAGE_ENDED
                : alert->kind == ALERT_UNHEALTHY && incident_parts_of(w, i).count == 1;
    if (!has_recovered || alert->format == ALERT_PAGERDUTY || part->until == 0)
        return OK;
    struct buf body = {.max = ALERT_BODY_MAX};
    if (is_page)
        objective_write_recovery(w, all.engine, i, q, part, now, &body);
    else
        watch_write_incident(w, all.engine, i, q, part->id, now, &body);
    const struct alert_route route = {.is_default = watch_inherits(w, alert->kind),
                                      .problem = is_page ? part->cause : 0};
    const enum err err =
        alerts_post_put(all.post, now, watch_name(w), alert, &route, buf_span(&body), NULL);
    buf_release(&body);
    return err;
}

static bool keeps_failing(const struct watch *w, const struct incident *part, struct engine *e,
                          int64_t now) {
    const struct health h = engine_health(e, now, watch_name(w));
    struct group_view g;
    const bool is_known = engine_group(e, now, part->cause, &g) == OK;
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
static bool awaits_evidence(const struct incident *part, struct engine *e,
                            const struct queue_view *q, int64_t now) {
    const bool needs_evidence = part->kind == ALERT_FAILING || part->kind == ALERT_UNHEALTHY ||
                                (part->kind == ALERT_BREAKER_OPENED && q->effective->protects);
    const int64_t age = now - part->restored_at;
    if (!needs_evidence || part->restored_at == 0 || age >= HEALTH_KEPT_MS)
        return false;
    const bool has_remains = q->ready + q->retrying + q->dead_letters > 0;
    return age < HEALTH_WINDOW_MS ||
           (has_remains && engine_health(e, now, q->name).succeeded_at < part->restored_at) ||
           (age < RESTORED_MS && error_continues(e, now, q->name, part->errors.hashes[0],
                                                 MAX(part->restored_at, now - HEALTH_STALL_MS)));
}

static bool persists(struct watch *w, size_t i, const struct queue_view *q, struct incident *part,
                     struct engine *e, struct stopped_jobs *stopped, int64_t now) {
    const bool holds = part->kind == ALERT_UNHEALTHY ? unhealthy_persists(w, part, e, now)
                       : part->kind == ALERT_FAILING
                           ? keeps_failing(w, part, e, now)
                           : watch_persists(w, e, i, q, part, stopped, now);
    part->restored_at = holds ? 0 : MIN(part->restored_at, now);
    return holds || awaits_evidence(part, e, q, now);
}

static bool has_cleared(struct incident *incident, bool holds, int64_t now) {
    if (holds)
        incident->clear_since = 0;
    else if (incident->clear_since == 0)
        incident->clear_since = now;
    return incident->clear_since != 0 && now - incident->clear_since >= CLEAR_MS;
}

/* The view of a queue visits all its causes, so the parts of its incidents share one until a part ends. */
struct shared_view {
    bool is_current;
    struct queue_view queue;
};

/* After a restart with other settings, the receiver of an incident may remain with another kind of alert. */
static const struct alert *find_receiver(const struct watch *w, uint64_t receiver) {
    for (size_t i = 0; i < w->alerts->count; i++) {
        if (w->alerts->receivers[i] == receiver)
            return &w->alerts->items[i];
    }
    return NULL;
}

/* Returns true if the incident has ended. */
static bool review(struct watch *w, struct incident *incident, struct incident_context all,
                   struct stopped_jobs *stopped, struct shared_view *view, int64_t now) {
    const int i = alert_list_find(w->alerts, incident->kind, incident->receiver);
    const struct queue_view *q = &view->queue;
    const bool is_page = incident->kind == ALERT_OBJECTIVE;
    if (is_page && i >= 0 && objective_page_state(w, all.engine, incident) == PAGE_OPEN)
        return false;
    if (!view->is_current)
        view->is_current = engine_queue(all.engine, watch_name(w), &view->queue) == OK;
    const struct alert *successor = i < 0 ? find_receiver(w, incident->receiver) : NULL;
    if (successor != NULL)
        return post_resolution(w, successor, incident, all, now) == OK;
    if (i < 0 || !view->is_current) {
        log_warn("the alert of the incident nixie-%016" PRIx64
                 " is gone: if it is open in PagerDuty, resolve it there",
                 incident->id);
        return true;
    }
    if (!is_page &&
        !has_cleared(incident, persists(w, (size_t)i, q, incident, all.engine, stopped, now), now))
        return false;
    view->is_current = false;
    if (post_resolution(w, &w->alerts->items[i], incident, all, now) != OK ||
        post_recovery(w, (size_t)i, q, incident, all, now) != OK)
        return false;
    if (!alert_is_about_causes(incident->kind) && !incident->is_approval) {
        w->told[i].at = 0; /* a recurrence must not wait for the repeat interval */
        w->told[i].opened = q->breaker_opened; /* failed probes belong to this incident */
    }
    return true;
}

void incidents_review(struct watch *w, struct incident_context all, struct stopped_jobs *stopped,
                      int64_t now) {
    struct shared_view view = {0};
    for (size_t k = w->state.count; k-- > 0;) {
        if (review(w, &w->state.incidents[k], all, stopped, &view, now))
            alert_state_remove(&w->state, k);
    }
}

void incidents_review_kind(struct watch *w, enum alert_kind kind, struct incident_context all,
                           int64_t now) {
    struct shared_view view = {0};
    for (size_t k = w->state.count; k-- > 0;) {
        if (w->state.incidents[k].kind == kind &&
            review(w, &w->state.incidents[k], all, NULL, &view, now))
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
        if (w->alerts->items[i].format == ALERT_PAGERDUTY)
            alerts_post_retire(all.post, &w->alerts->items[i]);
        if (post_resolution(w, &w->alerts->items[i], incident, all, now) == OK)
            alert_state_remove(&w->state, k);
    }
}
