#include "alerts/incidents.h"

#include "alerts/causes.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "diagnosis/fingerprint/title.h"
#include "sources/runner/sources.h"

#define JOINABLE_MS 300000
#define SAME_OUTAGE_MS_MAX (24 * 3600 * 1000)

bool incident_belongs_to(const struct incident *incident, const struct watch *w, size_t i) {
    return incident->kind == w->alerts->items[i].kind &&
           incident->receiver == w->alerts->receivers[i] && !incident->is_approval;
}

/* A page that was never sent has no recovery, so it does not count. */
bool incident_is_last(struct incident_context all, const struct incident *x) {
    for (size_t k = 0; k < all.count; k++) {
        const struct alert_state *state = &all.watches[k]->state;
        for (const struct incident *y = state->incidents; y < state->incidents + state->count;
             y++) {
            if (y->id == x->id && y != x && (y->kind != ALERT_OBJECTIVE || y->until != 0))
                return false;
        }
    }
    return true;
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

static bool has_error(const struct incident *incident, uint64_t error) {
    bool is_found = false;
    for (size_t n = 0; n < ALERT_CAUSES_SHOWN; n++)
        is_found |= incident->errors.hashes[n] == error;
    return is_found;
}

static bool is_joinable(const struct incident *incident, struct engine *e, int64_t now) {
    /* After a merge or a restart, the failures of a cause can continue under another key. */
    return now < incident->joinable_until ||
           (incident->kind == ALERT_FAILING && !cause_is_failing(e, now, incident->cause));
}

/* Queues with different objectives notice one outage hours apart. True if neither has had a success since the page of `other`. */
static bool is_same_outage(const struct incident *page, const struct watch *other,
                           const struct watch *w, const struct engine *e, int64_t now) {
    return page->paged_at != 0 && now - page->paged_at <= SAME_OUTAGE_MS_MAX &&
           engine_incidents(e, watch_name(other)).succeeded_at < page->paged_at &&
           engine_incidents(e, watch_name(w)).succeeded_at < page->paged_at;
}

/* The id of an incident of `other` that alert i of `w` can join with this error, or 0. */
static uint64_t find_in(const struct watch *other, const struct watch *w, size_t i, uint64_t error,
                        struct engine *e, int64_t now) {
    for (size_t k = 0; k < other->state.count; k++) {
        const struct incident *incident = &other->state.incidents[k];
        if (incident_belongs_to(incident, w, i) && has_error(incident, error) &&
            (is_joinable(incident, e, now) || is_same_outage(incident, other, w, e, now)))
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

/* The id of the first error's incident if every error has one. Otherwise 0, and only the new errors remain in the set. */
static uint64_t match_errors(const struct watch *w, size_t i, struct error_set *errors,
                             struct incident_context all, int64_t now) {
    struct error_set unmatched = {0};
    size_t count = 0;
    uint64_t first = 0;
    for (size_t n = 0; n < ALERT_CAUSES_SHOWN && errors->hashes[n] != 0; n++) {
        const uint64_t own = find_in(w, w, i, errors->hashes[n], all.engine, now);
        const uint64_t id = own != 0 ? own : find_shared(w, i, errors->hashes[n], all, now);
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
    const uint64_t seed[] = {(uint64_t)now, part->kind, part->receiver, part->cause,
                             part->is_approval};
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
    part.joinable_until = part.is_snoozed ? 0 : now + JOINABLE_MS;
    part.paged_at = part.is_snoozed ? 0 : now;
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
    struct incident part = {
        .receiver = receiver, .kind = ALERT_REDRIVE_STOPPED, .is_approval = true, .until = now};
    part.id = new_id(w, &part, now);
    return alert_state_add(&w->state, part)->id;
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
