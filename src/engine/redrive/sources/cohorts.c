#include "engine/redrive/sources/cohorts.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/cohorts.h"
#include "engine/prefetch.h"
#include "engine/redrive/jobs/destinations.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/sources/duplicate_links.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/redrive/sources/return_time.h"
#include "engine/redrive/sources/targets.h"
#include "engine/return_time.h"
#include "engine/store/job_feedback.h"
#include "engine/store/prefetch.h"
#include "engine/store/source_records.h"
#include "engine/store/transition.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum {
    GATHER_PAUSE_MS = 250, /* a cohort is complete after this time without a new letter */
    GATHER_MAX_MS = 5000,  /* or at this age */
    OBSERVED_MAX = 8,      /* cohorts of one job and destination; the next one keeps gathering */
    POLL_MIN_MS = 1000,
    POLL_MAX_MS = 10000,
    POLLS_PER_AGE = 60,    /* between those limits, the interval grows with the cohort's age */
    IDLE_AFTER_MS = 30000, /* single readings can miss an active consumer */
    STALL_PERIODS = 10,    /* observation periods without progress, which allow for a restart */
    STALL_EXTRA_MAX_MS = 300000, /* the limit on that time beyond the first period */
    EXAMINED_MAX = 100,          /* letters of a cohort that are read for its description */
    WAY_OUT_MAX = 100,           /* bytes of the advice that ends a wait's text */
};

static bool is_observed(const struct job *j) {
    const struct record_job *r = &j->image;
    return r->is_outbound && !r->without_evidence && !r->is_return && !job_has_ended(j);
}

/* A sample of all letters protects none. */
static bool needs_evidence(const struct job *j) {
    const struct record_job *r = &j->image;
    return is_observed(j) && r->sample > 0 &&
           (r->counts.remaining > 0 || r->sent > r->sample || r->when_deployed);
}

static bool is_decided(const struct cohort *c) {
    return c->closes_at != TIME_NEVER;
}

/* The source's next observed job at or after *index, which it advances; or NULL. */
static struct job *next_job(const struct engine *e, struct span name, uint32_t *index) {
    while (e->st.jobs_active > 0 && *index < e->st.job_count) {
        struct job *j = e->st.jobs[(*index)++];
        if (is_observed(j) && span_equal(j->image.queue_name, name))
            return j;
    }
    return NULL;
}

static struct job *job_of_cohort(const struct engine *e, uint64_t id) {
    return job_by_number(&e->st, (uint32_t)(id >> 32));
}

static struct cohort *find_cohort(const struct job *j, uint64_t id) {
    struct cohort *c = j ? j->sending.cohorts : NULL;
    while (c && c->id != id)
        c = c->older;
    return c;
}

/* -- members ----------------------------------------------------------------------------------- */

struct member {
    uint64_t id;
    uint32_t deliveries; /* changes if the letter returns, so a later send is no member */
    uint32_t sent_id;    /* its place among the cohort's sent ids, from 1; 0: none */
};

static size_t member_count(const struct cohort *c) {
    return c->members.n / sizeof(struct member);
}

static struct member *member_at(const struct cohort *c, size_t index) {
    return (struct member *)(void *)c->members.p + index;
}

/* NULL if the letter is no longer open. */
static const struct slot *member_slot(const struct engine *e, const struct cohort *c,
                                      size_t index) {
    const struct member *m = member_at(c, index);
    const uint32_t i = slot_find(&e->st, m->id);
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    return s && slot_is_observed(&e->st, s) && s->deliveries == m->deliveries &&
                   outbound_job(e, s) == job_of_cohort(e, c->id)
               ? s
               : NULL;
}

static const struct slot *first_open(const struct engine *e, struct cohort *c) {
    const struct slot *s = NULL;
    while (c->closed < member_count(c) && !(s = member_slot(e, c, c->closed)))
        c->closed++;
    return s;
}

static struct cohort *cohort_new(struct job *j, struct cohort **link, uint64_t destination,
                                 uint64_t topic, int64_t clock_ms) {
    struct cohort *c = mem_alloc(sizeof *c);
    *c = (struct cohort){.older = *link,
                         .id = (uint64_t)j->number << 32 | ++j->sending.cohorts_created,
                         .destination = destination,
                         .topic = topic,
                         .members.max = SIZE_MAX,
                         .sent_ids.max = SIZE_MAX,
                         .created_at = clock_ms,
                         .progress_at = clock_ms,
                         .closes_at = TIME_NEVER};
    return *link = c;
}

static struct cohort *join(struct engine *e, struct job *j, const struct slot *s,
                           int64_t clock_ms) {
    const uint64_t destination = outbound_destination_hash(e, s);
    struct cohort *c = j->sending.cohorts;
    while (c && c->destination != destination)
        c = c->older;
    if (c == NULL || c->is_sealed)
        c = cohort_new(j, &j->sending.cohorts, destination, hash64(outbound_topic(e, s), 0),
                       clock_ms);
    const struct member m = {.id = s->id, .deliveries = (uint32_t)s->deliveries};
    buf_add(&c->members, &m, sizeof m);
    c->poll_at = MIN(clock_ms + GATHER_PAUSE_MS, c->created_at + GATHER_MAX_MS);
    return c;
}

/* C5. The timers may be overdue, and must not fire before the first reading. */
static void restore(struct engine *e, struct job *j, int64_t clock_ms) {
    const struct engine_state *st = &e->st;
    if (j->sending.are_cohorts_restored)
        return;
    j->sending.are_cohorts_restored = true;
    /* Their obstacle, if any, is forgotten. An unverified probe had none, or the job would have stopped. */
    if (j->image.counts.unverified > 0 && !j->image.when_deployed)
        text_replace(&j->sending.sample_obstacle,
                     span_str("a part of it was unverified when the server restarted"));
    const struct queue *q = queue_by_number(st, j->image.queue);
    if (q == NULL || j->image.counts.open == 0)
        return;
    for (uint32_t i = set_first(st, q, SET_PROCESSING); i;
         i = set_after(st, q, SET_PROCESSING, 0, slot_arrival(st, slot_at(st, i)))) {
        const struct slot *s = slot_at(st, i), *sent;
        if (slot_is_outbound(st, s) && outbound_job(e, s) == j && !duplicate_find_sent(e, s, &sent))
            (void)join(e, j, s, clock_ms);
    }
    for (struct cohort *c = j->sending.cohorts; c; c = c->older)
        j->sending.ignores_timers = c->is_sealed = c->is_restored = true;
}

void cohort_add(struct engine *e, const struct slot *s, int64_t clock_ms, struct span sent_id) {
    struct job *j = outbound_job(e, s);
    if (j == NULL || !is_observed(j))
        return;
    restore(e, j, clock_ms);
    struct cohort *c = join(e, j, s, clock_ms);
    j->sending.untaken++;
    if (sent_id.n > 0) {
        buf_add_span(&c->sent_ids, sent_id);
        buf_add_byte(&c->sent_ids, '\0');
        member_at(c, member_count(c) - 1)->sent_id = ++c->sent_id_count;
    }
}

/* -- readings ---------------------------------------------------------------------------------- */

static bool may_seal(const struct cohort *c) {
    unsigned observed = 0;
    for (const struct cohort *other = c->older; other; other = other->older)
        observed +=
            other->destination == c->destination && !is_decided(other) && !other->is_overtaken;
    return observed < OBSERVED_MAX;
}

/* The distance between the members that engine_cohort_view examines. */
static size_t view_stride(const struct cohort *c) {
    return howmany(member_count(c) - c->closed, EXAMINED_MAX);
}

static bool prefetch_view(struct engine *e, const struct cohort *c) {
    bool is_cached = true;
    for (size_t i = c->closed; i < member_count(c); i += view_stride(c)) {
        const struct slot *s = member_slot(e, c, i);
        is_cached &= s == NULL || message_prefetch(e, s, PREFETCH_ALL);
    }
    return is_cached;
}

uint64_t engine_cohort_next(struct engine *e, int64_t clock_ms, struct span name) {
    struct cohort *next = NULL;
    uint32_t index = 0;
    for (struct job *j; (j = next_job(e, name, &index));) {
        restore(e, j, clock_ms);
        for (struct cohort *c = j->sending.cohorts; c; c = c->older)
            if (!is_decided(c) && c->poll_at <= (next ? next->poll_at : clock_ms) &&
                (c->is_sealed || may_seal(c)) && first_open(e, c))
                next = c;
    }
    if (next == NULL || !prefetch_view(e, next))
        return 0;
    const int64_t interval_ms = (clock_ms - next->created_at) / POLLS_PER_AGE;
    next->poll_at = clock_ms + MIN(MAX(interval_ms, POLL_MIN_MS), POLL_MAX_MS);
    next->is_sealed = true;
    return next->id;
}

bool engine_cohort_is_undecided(const struct engine *e, uint64_t id) {
    const struct cohort *c = find_cohort(job_of_cohort(e, id), id);
    return c && !is_decided(c);
}

struct cohort_view engine_cohort_view(struct engine *e, uint64_t id) {
    const struct job *j = job_of_cohort(e, id);
    const struct cohort *c = find_cohort(j, id);
    struct cohort_view view = {.sent_ids = buf_span(&c->sent_ids),
                               .needs_evidence = needs_evidence(j),
                               .follows_sample = needs_evidence(j) && j->image.sample_passed,
                               .is_last = j->image.counts.remaining == 0};
    const size_t count = member_count(c), stride = view_stride(c);
    for (size_t i = c->closed; i < count; i += stride) {
        const struct slot *s = member_slot(e, c, i);
        if (s == NULL)
            continue;
        if (view.sent_at == 0 || (int64_t)s->updated_at < view.sent_at)
            view.sent_at = (int64_t)s->updated_at;
        const struct outbound_route route = outbound_route_of_job(e, s, &j->image);
        (void)send_targets_add(e, &view.targets, s, &route);
    }
    assert(view.targets.first); /* engine_cohort_next has found an open member */
    view.targets.first->letters = count;
    view.targets.observe_ms = 1000 * (int64_t)j->image.observe_seconds;
    /* After a restart, the job may have no letter left to read. */
    if (death_times_estimate_ms(&j->sending.death_times) >= 0 || !c->is_restored)
        view.targets.death_times = j->sending.death_times;
    return view;
}

/* C2. Readings can miss a quick consumer, so the time between two active ones counts, up to half a period. */
static void count_activity(struct cohort *c, int64_t clock_ms, int64_t period_ms) {
    if (c->active_at != 0)
        c->active_ms += MIN(clock_ms - c->active_at, MAX(period_ms / 2, POLL_MIN_MS));
    c->active_at = clock_ms;
    c->period_ms = period_ms;
    if (c->active_ms >= period_ms) {
        c->closes_at = clock_ms;
        c->taken_at = clock_ms - c->active_ms;
    }
}

/* C3. */
static bool has_stalled(const struct job *j, const struct cohort *c, int64_t clock_ms,
                        int64_t period_ms) {
    return !job_is_adaptive(&j->image) &&
           clock_ms - c->progress_at >
               MIN(STALL_PERIODS * period_ms, period_ms + STALL_EXTRA_MAX_MS);
}

static void close_without_evidence(struct job *j, struct cohort *c, int64_t at) {
    c->closes_at = at;
    text_replace(&j->sending.sample_obstacle, span_str(c->reason));
}

static void prove(struct job *j, struct cohort *c, int64_t clock_ms, int64_t wait_ms) {
    c->evidence = EVIDENCE_PROVEN;
    c->taken_at = clock_ms;
    c->closes_at = clock_ms + wait_ms;
    j->sending.has_evidence = true;
    for (struct cohort *other = c->older; other; other = other->older)
        other->is_overtaken |= other->destination == c->destination;
}

/* C7. */
static void split_proven(struct job *j, struct cohort *c, int64_t clock_ms,
                         const struct cohort_report *report) {
    struct cohort *part = NULL;
    size_t kept = c->closed;
    for (size_t i = c->closed; i < member_count(c); i++) {
        const struct member m = *member_at(c, i);
        if (m.sent_id == 0 || m.sent_id > report->proven.n || !report->proven.p[m.sent_id - 1]) {
            *member_at(c, kept++) = m;
            continue;
        }
        if (part == NULL)
            part = cohort_new(j, &c->older, c->destination, c->topic, clock_ms);
        buf_add(&part->members, &m, sizeof m);
    }
    if (part == NULL)
        return;
    c->members.n = kept * sizeof(struct member);
    c->progress_at = clock_ms;
    j->sending.has_single_proofs = c->is_overtaken = part->is_sealed = true;
    part->wait_basis = c->wait_basis;
    if (c->doubt)
        text_replace(&part->doubt, span_str(c->doubt));
    prove(j, part, clock_ms, report->return_ms);
}

void engine_cohort_report(struct engine *e, int64_t clock_ms, uint64_t id,
                          const struct cohort_report *report) {
    struct job *j = job_of_cohort(e, id);
    struct cohort *c = find_cohort(j, id);
    if (c == NULL || is_decided(c))
        return;
    c->wait_basis = report->wait_basis;
    if (report->doubt.n > 0)
        text_replace(&c->doubt, report->doubt);
    if (c->depth == 0 && job_is_paced(&j->image)) {
        c->depth = report->depth;
        c->depth_at = clock_ms;
        c->depth_due_at = clock_ms + report->return_ms;
    }
    if (report->proven.n > 0)
        split_proven(j, c, clock_ms, report);
    if (report->evidence == EVIDENCE_IDLE && c->evidence == EVIDENCE_ACTIVE &&
        clock_ms - c->active_at < MIN(c->period_ms / 2, IDLE_AFTER_MS))
        return;
    c->evidence = report->evidence;
    c->is_settled = report->is_settled && report->evidence == EVIDENCE_ACTIVE;
    struct span reason = report->reason; /* a finding is a sentence, but advice follows it */
    reason.n -= reason.n > 0 && reason.p[reason.n - 1] == '.';
    text_replace(&c->reason, reason);
    if (report->has_advanced || c->evidence == EVIDENCE_ACTIVE || c->evidence == EVIDENCE_PROVEN)
        c->progress_at = clock_ms;
    if (has_stalled(j, c, clock_ms, report->wait_ms)) {
        c->is_unfinished = c->evidence == EVIDENCE_BEHIND || c->evidence == EVIDENCE_IDLE;
        close_without_evidence(j, c, clock_ms);
        return;
    }
    switch (report->evidence) {
    case EVIDENCE_PENDING:
        if (!needs_evidence(j))
            count_activity(c, clock_ms, report->wait_ms);
        return;
    case EVIDENCE_UNAVAILABLE:
        close_without_evidence(j, c, clock_ms + report->wait_ms);
        return;
    case EVIDENCE_BEHIND:
        c->active_at = c->active_ms = 0;
        break;
    case EVIDENCE_IDLE:
        break;
    case EVIDENCE_ACTIVE:
        count_activity(c, clock_ms, report->wait_ms);
        break;
    case EVIDENCE_PROVEN:
        prove(j, c, clock_ms, report->wait_ms);
        break;
    }
    j->sending.has_evidence |= is_decided(c);
}

void engine_cohorts_report_loss(struct engine *e, struct span name) {
    uint32_t index = 0;
    for (struct job *j; (j = next_job(e, name, &index));)
        if (j->image.counts.open > 0)
            text_replace(
                &j->sending.sample_obstacle,
                span_str("the broker deleted unread records, which may have been second failures"));
}

/* -- consumed letters (C6) --------------------------------------------------------------------- */

/* True if a reading for `c` also answers for `other`. */
static bool covers(const struct cohort *c, const struct cohort *other) {
    return other->destination == c->destination && other->id <= c->id && !is_decided(other);
}

/* A lower bound, since members of other cohorts may have returned. */
static uint64_t count_newly_consumed(const struct engine *e, const struct job *j,
                                     const struct cohort *c) {
    uint64_t members = 0, others = lanes_count(e, j->number), known = c->depth;
    for (const struct cohort *other = j->sending.cohorts; other; other = other->older) {
        if (covers(c, other)) {
            members += member_count(other) - other->closed;
            known += other->consumed;
        } else {
            others += member_count(other) - other->closed;
        }
    }
    const uint64_t open = MIN(members, j->image.counts.open - MIN(j->image.counts.open, others));
    return open - MIN(open, known);
}

/* Keeps the number of readings constant while the job sends ahead of its closings. */
static void absorb_covered(struct cohort *c) {
    for (struct cohort **link = &c->older, *other; (other = *link);) {
        if (!covers(c, other)) {
            link = &other->older;
            continue;
        }
        for (size_t i = 0; i < member_count(other); i++)
            member_at(other, i)->sent_id = 0;
        const struct buf own = c->members;
        buf_add_span(&other->members, buf_span(&own));
        c->members = other->members;
        c->closed = other->closed;
        c->consumed += other->consumed;
        other->members = own;
        cohort_remove(link);
    }
}

static void apply_depths(struct engine *e, struct job *j, int64_t now, int64_t clock_ms) {
    const struct source_entry *source = source_definition(e, j->image.queue_name);
    const bool sees_returns =
        outbound_may_close(source, j) && !(source && source->coverage == COVERAGE_AT_MAX);
    j->sending.consumed = 0;
    for (struct cohort *c = j->sending.cohorts; c; c = c->older) {
        if (sees_returns && c->depth > 0 && !is_decided(c) && clock_ms >= c->depth_due_at &&
            clock_ms - c->depth_at >= late_returns_wait_ms(e, j->image.queue_name, c->topic)) {
            const uint64_t count = count_newly_consumed(e, j, c);
            c->depth = 0;
            if (count > 0) {
                absorb_covered(c);
                c->consumed += count;
                destination_note_progress(j, outbound_topic(e, first_open(e, c)));
                pacing_note_consumed(j, now, count, clock_ms - c->created_at);
                job_wake(&e->st, j);
            }
        }
        j->sending.consumed += c->consumed;
    }
}

/* -- closing ----------------------------------------------------------------------------------- */

static bool is_sampling(const struct job *j) {
    return needs_evidence(j) && !j->image.sample_passed;
}

static enum err close_member(struct engine *e, struct job *j, struct cohort *c,
                             const struct slot *s, int64_t now, int64_t clock_ms) {
    const struct job_window window = j->window;
    const bool was_taken = c->evidence == EVIDENCE_PROVEN || c->is_settled || c->consumed > 0;
    const enum err err = outbound_end_observation(e, s, now, was_taken && !c->doubt);
    if (err != OK)
        return err;
    if (!was_taken || c->doubt)
        text_replace(&j->sending.missing_proof, span_str(was_taken ? c->doubt : c->reason));
    late_returns_note_closing(j, c, now, clock_ms);
    if (c->is_unfinished)
        text_replace(&j->sending.suspected_failure, span_str(c->reason));
    if (c->consumed > 0) {
        c->consumed--;
        j->window = window; /* it has already counted this success */
    }
    return OK;
}

static void close_due(struct engine *e, struct job *j, int64_t now, int64_t clock_ms,
                      struct time_budget *budget) {
    const bool may_close = outbound_may_close(source_definition(e, j->image.queue_name), j);
    for (struct cohort **link = &j->sending.cohorts, *c; (c = *link);) {
        const int64_t late_ms = late_returns_wait_ms(e, j->image.queue_name, c->topic);
        if (c->taken_at != 0 && c->taken_at + late_ms > c->closes_at) { /* C8 */
            c->closes_at = c->taken_at + late_ms;
            c->wait_basis = LATE_RETURN_BASIS;
        }
        const bool is_due = may_close && clock_ms >= c->closes_at;
        const struct slot *s;
        while ((s = first_open(e, c)) && is_due && budget_take(budget, COST_CHANGE) &&
               close_member(e, j, c, s, now, clock_ms) == OK)
            continue;
        if (s)
            link = &c->older;
        else
            cohort_remove(link);
    }
}

/* 0 if it depends on the consumer. */
static int64_t remaining_wait_ms(const struct cohort *c, int64_t clock_ms) {
    const int64_t ms = is_decided(c)                    ? c->closes_at - clock_ms
                       : c->evidence == EVIDENCE_ACTIVE ? c->period_ms - c->active_ms
                                                        : 0;
    return MAX(ms, 0);
}

static uint64_t count_untaken(const struct job *j) {
    uint64_t count = 0;
    for (const struct cohort *c = j->sending.cohorts; c; c = c->older) {
        const uint64_t members = member_count(c) - c->closed;
        count += c->evidence == EVIDENCE_PROVEN ? 0 : members - MIN(members, c->consumed);
    }
    return count;
}

/* --without-evidence applies only to a new job. */
static void describe_way_out(const struct job *j, char ret[static WAY_OUT_MAX]) {
    if (j->image.counts.remaining > 0)
        snprintf(
            ret, WAY_OUT_MAX,
            "to send the rest without this wait, cancel the job and redrive with --without-evidence");
    else
        snprintf(ret, WAY_OUT_MAX, "nixie jobs %" PRIu32 " --cancel ends this wait", j->number);
}

/* The oldest cohort explains the wait, and an undecided one takes precedence. */
static void explain_wait(const struct engine *e, struct job *j, int64_t clock_ms) {
    const struct cohort *c = j->sending.cohorts;
    for (const struct cohort *other = c; other; other = other->older)
        if (other->reason && (!c->reason || is_decided(c) || !is_decided(other)))
            c = other;
    j->sending.wait_ms = c ? remaining_wait_ms(c, clock_ms) : 0;
    char text[SAMPLE_REASON_MAX + 2 * WAY_OUT_MAX] = "", way_out[WAY_OUT_MAX];
    describe_way_out(j, way_out);
    if (c && is_sampling(j) && j->sending.sample_obstacle)
        snprintf(text, sizeof text, "%s", j->sending.sample_obstacle);
    else if (c && clock_ms >= c->closes_at &&
             !outbound_may_close(source_definition(e, j->image.queue_name), j))
        snprintf(text, sizeof text,
                 "the source is paused, disconnected, full or behind, so it cannot see failures");
    else if (c && c->evidence == EVIDENCE_PROVEN)
        snprintf(
            text, sizeof text,
            "the consumer has taken the %s; waiting %" PRId64
            " s more for letters that fail again, based on %s; nixie redrive --observe sets this time",
            is_sampling(j) ? "sample" : "letters", howmany(j->sending.wait_ms, 1000),
            c->wait_basis ? c->wait_basis : "a default");
    else if (c && c->reason && c->evidence == EVIDENCE_ACTIVE)
        snprintf(text, sizeof text,
                 "%s; the letters count as %s after one observation period of %" PRId64
                 " s, which --observe sets; %s",
                 c->reason, c->is_settled ? "processed" : "unverified", c->period_ms / 1000,
                 way_out);
    else if (c && c->reason)
        snprintf(text, sizeof text, "%s; %s", c->reason, way_out);
    text_replace(&j->sending.waiting_for, span_str(text));
}

bool engine_cohorts_close(struct engine *e, int64_t now, int64_t clock_ms, struct span name) {
    uint32_t index = 0;
    struct time_budget budget = engine_budget(e);
    late_returns_expire(e, name, now);
    for (struct job *j; (j = next_job(e, name, &index));) {
        restore(e, j, clock_ms);
        if (j->sending.cohorts == NULL)
            continue;
        j->sending.ignores_timers = true; /* C4 */
        close_due(e, j, now, clock_ms, &budget);
        apply_depths(e, j, now, clock_ms);
        explain_wait(e, j, clock_ms);
        j->sending.untaken = count_untaken(j);
    }
    return budget.is_spent;
}

bool cohorts_override_timers(const struct job *j) {
    return needs_evidence(j) || (is_observed(j) && j->sending.ignores_timers);
}

const char *sample_obstacle(const struct job *j) {
    const char *obstacle = j->sending.sample_obstacle;
    /* A letter that returned is evidence itself, unlike an unverified one that was recalled. */
    const bool have_all_returned = j->image.counts.succeeded + j->image.counts.unverified == 0;
    if (!is_sampling(j) || (j->sending.has_evidence && !obstacle) || have_all_returned)
        return NULL;
    return obstacle
               ? obstacle
               : "it was not observed, because the server restarted, the source was removed or its letters went to workers";
}
