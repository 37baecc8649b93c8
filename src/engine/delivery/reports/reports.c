/* The life of an error report: it is attached, waits in the log, or is dropped (src/diagnosis/README.md#error-reports). */
#include "engine/delivery/reports/reports.h"

#include "base/clock.h"
#include "engine/delivery/reports/acked_failures.h"
#include "engine/delivery/reports/error_report.h"
#include "engine/delivery/reports/late_error.h"
#include "engine/delivery/reports/match.h"
#include "engine/prefetch.h"
#include "engine/reports.h"
#include "engine/store/append.h"
#include "engine/store/damage.h"
#include "engine/store/record_types.h"
#include "engine/store/report_index.h"
#include "engine/store/space.h"
#include "log/log_prefetch.h"

#include <string.h>
#include <sys/param.h>

enum {
    LOG_SHARE_DIVISOR = 4, /* waiting reports leave the rest of the log to messages */
    INDEX_IDLE_MS = 3600 * 1000,
    FULL_DISK_PAUSE_MS = 500,
    BEHIND_PAUSE_MS = 5,
};

void engine_limit_reports(struct engine *e, struct report_limits limits) {
    e->reports.limits = limits;
}

/* In memory, a short report consists mostly of its entry in the table. */
static uint64_t waiting_bytes(const struct engine *e) {
    return e->st.reports.bytes + e->st.reports.by_age.count * sizeof(struct waiting_report);
}

static uint64_t waiting_bytes_max(const struct engine *e) {
    return MIN((uint64_t)e->reports.limits.bytes_max,
               (log_bytes(e->log) + log_room(e->log)) / LOG_SHARE_DIVISOR);
}

struct report_stats engine_report_stats(const struct engine *e) {
    struct report_stats stats = e->reports.stats;
    stats.waiting = e->st.reports.by_age.count;
    stats.waiting_bytes = waiting_bytes(e);
    return stats;
}

static void count_outcome(struct engine *e, int64_t now, enum report_outcome outcome) {
    e->reports.stats.outcomes[outcome]++;
    e->reports.stats.last_at[outcome] = now;
}

/* -- attaching --------------------------------------------------------------------------------- */

/* A source may collect a letter while only the error of an earlier retry has arrived. So another error replaces a reported one if it
 * occurred later, but not after the letter was collected. */
static enum report_outcome attach_to_collected(struct engine *e, int64_t now,
                                               const struct report_match *m,
                                               const struct record_event *error) {
    const struct recent_error next = {
        .id = m->slot->id,
        .text_hash = hash64(error->detail, hash64(error->error, hash64(error->error_class, 0))),
        .failed_at = error->at,
        .attempt = m->attempt};
    struct recent_error *last = &e->reports.index->recent[next.id % INDEX_RECENT_ERRORS];
    const bool replaces = last->id == next.id && last->attempt == next.attempt &&
                          last->text_hash != next.text_hash && last->failed_at < next.failed_at &&
                          next.failed_at <= (int64_t)m->slot->updated_at + REPORT_CLOCK_SKEW_MS;
    const enum report_outcome outcome =
        late_error_attach(e, now, m->slot, m->attempt, error, replaces);
    if (outcome == REPORT_ATTACHED)
        *last = next;
    return outcome;
}

/* REPORT_WAITING if the report has to wait, with *ret_is_full set if that is for room in the log. */
static enum report_outcome try_attach(struct engine *e, int64_t now, const struct record_report *r,
                                      bool *ret_is_full) {
    *ret_is_full = false;
    const struct report_match m = report_match(e, r);
    if (m.count != 1)
        return m.count == 0 ? REPORT_WAITING : REPORT_AMBIGUOUS;
    const struct slot *s = m.slot;
    if (s->state == STATE_SUCCEEDED || s->state == STATE_DISCARDED || message_is_set_aside(e, s))
        return REPORT_OBSOLETE;
    const bool is_in_flight = s->state == STATE_PROCESSING;
    if (is_in_flight && slot_is_letter_copy(s, slot_letter(&e->st, s)))
        return REPORT_WAITING; /* until the consumer of the dead-letter queue returns it */
    const bool is_current = is_in_flight && m.attempt == s->deliveries;
    struct record_event attached;
    if (is_current && error_find_specific(e, s, false, &attached) && attached.at > r->received_at)
        return REPORT_DUPLICATE;
    enum report_outcome outcome;
    if (is_current)
        outcome = error_attach(e, now, s, &r->failure) == OK ? REPORT_ATTACHED : REPORT_WAITING;
    else if (m.is_collected)
        outcome = attach_to_collected(e, now, &m, &r->failure);
    else
        outcome = late_error_attach(e, now, s, m.attempt, &r->failure, false);
    *ret_is_full = outcome == REPORT_WAITING;
    return outcome;
}

/* -- waiting ----------------------------------------------------------------------------------- */

/* False if the log has no room. */
static bool remove_report(struct engine *e, int64_t now, uint64_t identity,
                          enum report_outcome outcome) {
    struct any_record r = {RECORD_REPORT_GONE, .number = identity};
    if (!log_has_room(e->log, LOG_USE_REMOVE, record_bytes(&r)))
        return false;
    emit_record(e, &r);
    count_outcome(e, now, outcome);
    return true;
}

static const struct waiting_report *oldest_report(const struct engine *e) {
    const struct timer_entry *first = timers_first(&e->st.reports.by_age);
    return first != NULL ? &e->st.reports.items[first->owner] : NULL;
}

/* Removes reports while they are over a limit. Returns when to call it again. */
static int64_t trim_reports(struct engine *e, int64_t now) {
    const struct report_limits *limits = &e->reports.limits;
    for (struct time_budget budget = engine_budget(e); budget_take(&budget, COST_CHANGE);) {
        const struct waiting_report *w = oldest_report(e);
        if (w == NULL)
            return TIME_NEVER;
        const int64_t expires_at = w->image.received_at + limits->age_max_ms;
        if (expires_at > now && waiting_bytes(e) <= waiting_bytes_max(e))
            return expires_at;
        const bool is_expired = expires_at <= now;
        if (!remove_report(e, now, (is_expired ? w : report_to_evict(&e->st.reports))->identity,
                           is_expired ? REPORT_EXPIRED : REPORT_OVERFLOW))
            return now + FULL_DISK_PAUSE_MS;
    }
    return now;
}

static bool is_key_crowded(const struct engine *e, uint64_t key) {
    uint32_t cursor = 0, count = 0;
    while (key != 0 && count < INDEX_SHARERS_MAX && report_next(&e->st.reports, key, &cursor))
        count++;
    return count == INDEX_SHARERS_MAX;
}

static enum err store(struct engine *e, int64_t now, struct record_report report, bool is_due,
                      enum report_outcome *ret) {
    if (is_key_crowded(e, report.keys[1]))
        report.keys[1] = 0;
    struct any_record r = {RECORD_REPORT, .report = report};
    const size_t bytes = record_bytes(&r);
    const uint64_t identity = report_identity(&report);
    const struct waiting_report *old = report_find(&e->st.reports, identity);
    if (old != NULL && old->image.failure.at > report.failure.at) {
        *ret = REPORT_DUPLICATE;
        return OK;
    }
    if (bytes + sizeof *old > waiting_bytes_max(e) ||
        (old == NULL && is_key_crowded(e, report.keys[0]))) {
        *ret = REPORT_OVERFLOW;
        return OK;
    }
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    if (old != NULL)
        count_outcome(e, now, REPORT_DUPLICATE);
    emit_record(e, &r);
    if (is_due)
        index_list_due(e, identity);
    (void)trim_reports(e, now);
    *ret = REPORT_WAITING;
    return OK;
}

/* The first error that reaches an attempt stays, so the newest report about a message goes first. */
static struct waiting_report *newest_due(const struct engine *e, struct waiting_report *newest) {
    const uint64_t key = newest->image.keys[0];
    uint32_t cursor = 0;
    for (struct waiting_report *w; (w = report_next(&e->st.reports, key, &cursor));)
        if (w->is_due && w->image.failure.at > newest->image.failure.at)
            newest = w;
    return newest;
}

/* Returns when to call it again. */
static int64_t match_due(struct engine *e, int64_t now) {
    struct buf *due = &e->reports.index->due;
    for (struct time_budget budget = engine_budget(e); due->n > 0;) {
        if (!budget_take(&budget, COST_READ))
            return now;
        uint64_t identity;
        memcpy(&identity, due->p + due->n - sizeof identity, sizeof identity);
        struct waiting_report *w = report_find(&e->st.reports, identity);
        if (w == NULL || !w->is_due) {
            due->n -= sizeof identity;
            continue;
        }
        w = newest_due(e, w);
        if (!report_prefetch(e, &w->image))
            return now + PREFETCH_RETRY_MS;
        bool is_full;
        const enum report_outcome outcome = try_attach(e, now, &w->image, &is_full);
        if (is_full || (outcome != REPORT_WAITING && !remove_report(e, now, w->identity, outcome)))
            return now + FULL_DISK_PAUSE_MS;
        w->is_due = false;
    }
    return TIME_NEVER;
}

int64_t reports_step(struct engine *e, int64_t now) {
    if (e->reports.index == NULL && oldest_report(e) == NULL)
        return TIME_NEVER;
    const int64_t trim_at = trim_reports(e, now);
    if (oldest_report(e) != NULL) {
        e->reports.reported_at = now;
    } else if (now - e->reports.reported_at >= INDEX_IDLE_MS) {
        index_close(e);
        return TIME_NEVER;
    }
    index_open(e);
    struct report_index *x = e->reports.index;
    struct time_budget budget = engine_budget(e);
    budget.guaranteed = (uint64_t)x->credit * (COST_VISIT + COST_READ);
    x->credit = 0;
    const uint64_t misses = log_prefetch_misses(e->log);
    if (!index_update(e, now, false, &budget) ||
        (x->due.n > 0 && !index_update(e, now, true, &budget)))
        return log_prefetch_misses(e->log) == misses ? now : now + PREFETCH_RETRY_MS;
    const int64_t match_at =
        is_disk_behind(e) && x->due.n > 0 ? now + BEHIND_PAUSE_MS : match_due(e, now);
    return MIN(MIN(trim_at, match_at), e->reports.reported_at + INDEX_IDLE_MS);
}

/* -- a new report ------------------------------------------------------------------------------ */

static struct record_report record_of(struct engine *e, int64_t now, const struct error_report *r) {
    struct record_report record = {.received_at = now,
                                   .queue = span_cut_utf8(r->queue, LIMIT_QUEUE_NAME),
                                   .permitted = r->permitted,
                                   .is_external = r->is_external,
                                   .failure = error_of_report(e, r)};
    record.failure.at = r->failed_at > 0 ? MIN(r->failed_at, now) : now;
    const bool has_id = r->message_id.n > 0;
    if (has_id)
        record.keys[0] = r->is_sender_id ? report_key_of_sender_id(r->message_id)
                                         : report_key_of_id(r->message_id);
    if (r->trace_id.n == TRACE_ID_BYTES && r->parent_span_id.n == SPAN_ID_BYTES) {
        struct trace_context context;
        memcpy(context.trace_id, r->trace_id.p, TRACE_ID_BYTES);
        memcpy(context.parent_id, r->parent_span_id.p, SPAN_ID_BYTES);
        record.keys[has_id] = report_key_of_trace(&context, has_id);
    }
    return record;
}

enum err engine_report_error(struct engine *e, int64_t now, const struct error_report *report,
                             enum report_outcome *ret) {
    const struct record_report r = record_of(e, now, report);
    if (r.keys[0] == 0 || r.failure.error.n + r.failure.detail.n == 0)
        return ERR_INVALID;
    e->reports.reported_at = now;
    index_open(e);
    /* The budget has no clock, because it decides the reply. */
    const bool can_match =
        index_update(e, now, true, &(struct time_budget){0}) && report_prefetch(e, &r);
    bool is_full = false;
    enum report_outcome outcome = can_match ? try_attach(e, now, &r, &is_full) : REPORT_WAITING;
    if (is_full)
        return ERR_DISK_FULL;
    if (outcome == REPORT_WAITING) {
        const enum err err = store(e, now, r, !can_match, &outcome);
        if (err != OK)
            return err;
        acked_failures_note_report(e, &r);
    } else if (report_find(&e->st.reports, report_identity(&r)) != NULL) {
        (void)remove_report(e, now, report_identity(&r), REPORT_DUPLICATE);
    }
    count_outcome(e, now, outcome);
    *ret = outcome;
    return OK;
}
