#include "engine/admin/late_retries.h"

#include "engine/admin/health.h"
#include "engine/inspect/causes/retry_views.h"
#include "engine/store/cause_status.h"

#include <sys/param.h>

enum {
    VISITS_MAX = 8192,
    EXCUSED_CAUSES_MAX = 64,
    OUTAGE_LATE_MESSAGES = 3, /* without a success, which no acknowledgement or mute hides */
    OUTAGE_KEPT_MS = 2 * 3600 * 1000, /* for which a mute does not end an outage's incident */
};

struct excused_cause {
    const struct retry_cause *retries;
    bool is_muted; /* otherwise it is acknowledged */
};

struct walk {
    const struct engine *engine;
    int64_t late_until, succeeded_at;
    struct excused_cause excused[EXCUSED_CAUSES_MAX];
    size_t excused_count;
    uint64_t excused_messages;
    bool
        may_excuse; /* messages whose cause is unknown for a moment, after a start or a change of the rules */
    bool ignores_mutes;
    bool is_outage_acknowledged; /* no success has followed an acknowledgement */
    int visits;
    int64_t failed_at; /* the latest first failure of a late message */
    struct late_retries found;
    struct late_retry newest; /* including the excused ones */
};

static void list_excused(struct walk *w, const struct queue *q, int64_t now) {
    const struct engine_state *st = &w->engine->st;
    for (const struct retry_cause *c = NULL;
         (c = retry_cause_next(st, q, c)) && w->excused_count < EXCUSED_CAUSES_MAX;) {
        const uint64_t key = c->image.key;
        const bool is_muted = retrying_rules(w->engine, c)->is_muted;
        const struct group *cause = cause_primary(st, key);
        const bool is_acknowledged = cause_excuses_late_messages(st, cause, now);
        w->is_outage_acknowledged |= is_acknowledged && cause->image.state_at >= w->succeeded_at;
        if (c->count > 0 && (is_acknowledged || (is_muted && !w->ignores_mutes))) {
            w->excused[w->excused_count++] = (struct excused_cause){c, is_muted};
            w->excused_messages += c->count;
        }
    }
}

static bool has_decided_causes(const struct engine_state *st, const struct queue *q) {
    for (const struct group *g = NULL; (g = group_next_in(st, q, g));)
        if (g->image.state == GROUP_ACKNOWLEDGED || g->image.rules.is_muted)
            return true;
    return false;
}

static const struct excused_cause *find_excuse(const struct walk *w,
                                               const struct retry_cause *cause) {
    for (size_t i = 0; i < w->excused_count; i++)
        if (w->excused[i].retries == cause)
            return &w->excused[i];
    return NULL;
}

static void keep_earlier(int64_t *earliest, int64_t at) {
    *earliest = *earliest == 0 ? at : MIN(*earliest, at);
}

static void keep_newer(struct late_retry *newest, struct late_retry late) {
    if (late.due_at != 0 && late.due_at >= newest->due_at)
        *newest = late;
}

static void visit(struct walk *w, const struct slot *s) {
    const struct engine_state *st = &w->engine->st;
    const struct extra *x = slot_extra(st, s);
    if (!x->has_due_node || x->due_stage != DUE_RETRYING)
        return;
    const int64_t due_at = slot_due_at(st, s);
    const struct retry_cause *cause = slot_retry_cause(st, s);
    const struct excused_cause *excuse = find_excuse(w, cause);
    const struct late_retry late = {
        .due_at = due_at <= w->late_until ? due_at : 0,
        .cause =
            cause != NULL && !health_is_downtime_cause(w->engine, cause) ? cause->image.key : 0,
        .is_postponed = cause == NULL && slot_is_postponed(st, s),
        .is_unsorted = slot_is_unsorted(st, s)};
    if (late.due_at != 0) {
        w->found.without_success += x->first_failed_at > w->succeeded_at;
        w->failed_at = MAX(w->failed_at, (int64_t)x->first_failed_at);
        if (late.is_postponed && w->found.postponed_id == 0)
            w->found.postponed_id = s->id;
    }
    keep_newer(&w->newest, late);
    if (excuse == NULL || !excuse->is_muted)
        keep_earlier(&w->found.oldest_unmuted_at, due_at);
    if (excuse != NULL || (w->may_excuse && late.is_unsorted)) {
        w->found.has_excused = true;
        return;
    }
    keep_earlier(&w->found.oldest_at, due_at);
    keep_newer(&w->found.newest, late);
}

/* False if it has reached its limit. A new message has not been tried. */
static bool visit_set(struct walk *w, const struct queue *q, enum set set) {
    const struct engine_state *st = &w->engine->st;
    const unsigned first_line = set == SET_READY ? line_number(LANE_RETURNED, PRIORITY_MOST) : 0;
    for (uint32_t i = set_after(st, q, set, first_line, 0); i != 0;) {
        if (w->visits++ == VISITS_MAX)
            return false;
        const struct slot *s = slot_at(st, i);
        visit(w, s);
        i = set_after(st, q, set, slot_line(s), slot_arrival(st, s));
    }
    return true;
}

/* In a partial outage, each success would otherwise end the incident, and three more late messages would open the next. */
static bool is_outage_recent(const struct objective_state *state, int64_t now) {
    return now - state->outage_seen_at < OUTAGE_KEPT_MS &&
           incidents_count_active(&state->incidents, INCIDENT_LATE) > 0;
}

void late_retries_review(const struct engine *e, struct queue *q, int64_t finish_ms, int64_t now) {
    struct objective_state *state = &q->objective_state;
    if (now / REVIEW_INTERVAL_MS == state->late_retries.checked_at / REVIEW_INTERVAL_MS)
        return;
    state->late_retries = (struct late_retries){.checked_at = now};
    const int64_t oldest_at = finish_ms != 0 ? queue_oldest_due(&e->st, q).at[DUE_RETRYING] : 0;
    if (oldest_at == 0 || now - oldest_at <= finish_ms / 2)
        return;
    struct walk w = {.engine = e,
                     .late_until = now - finish_ms,
                     .succeeded_at = state->incidents.succeeded_at,
                     .may_excuse = e->st.retries.unsorted > 0 && has_decided_causes(&e->st, q),
                     .ignores_mutes = is_outage_recent(state, now),
                     .found = state->late_retries};
    list_excused(&w, q, now);
    const bool is_complete = visit_set(&w, q, SET_PROCESSING) && visit_set(&w, q, SET_READY) &&
                             visit_set(&w, q, SET_WAITING);
    /* In a small queue, each message dies before the next two are late. */
    if (w.found.without_success > 0 && !w.is_outage_acknowledged)
        w.found.without_success += state->late_deaths;
    const bool is_outage = w.found.without_success >= OUTAGE_LATE_MESSAGES ||
                           (!is_complete && w.succeeded_at < w.late_until);
    if (is_outage)
        state->outage_seen_at = now;
    w.found.has_excused &= !is_outage && (is_complete || w.excused_messages == q->retrying);
    if (w.found.has_excused)
        state->incidents.failed_at = MAX(state->incidents.failed_at, w.failed_at);
    else
        w.found.newest = w.newest;
    state->late_retries = w.found;
}
