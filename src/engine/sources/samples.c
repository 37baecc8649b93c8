#include "engine/sources/samples.h"

#include "engine/sources/sources_int.h"

#include <stdio.h>

#define IDLE_REPORTS_MIN 3 /* so that a pause of the source is not taken for a stalled consumer */

static bool needs_evidence(const struct job *j) {
    const struct record_job *r = &j->image;
    return r->is_outbound && !r->without_evidence && !r->sample_passed && !job_has_ended(j) &&
           r->state != JOB_STOPPED && r->counts.remaining > 0;
}

bool engine_sample_is_undecided(const struct engine *e, uint32_t job) {
    const struct job *j = job_by_number(&e->st, job);
    return j && needs_evidence(j) && j->sending.verdict == VERDICT_NONE;
}

/* The job's next sent letter after that one, or 0. */
static uint32_t next_sent(const struct engine *e, const struct job *j, uint32_t after) {
    const struct engine_state *st = &e->st;
    const struct queue *q = queue_by_number(st, j->image.queue);
    uint32_t i = after;
    while (q && (i = set_after(st, q, SET_PROCESSING, 0, i ? slot_arrival(st, slot_at(st, i)) : 0)))
        if (slot_is_outbound(st, slot_at(st, i)) && outbound_job(e, slot_at(st, i)) == j)
            return i;
    return 0;
}

uint32_t engine_sample_next(struct engine *e, struct span name, uint32_t after) {
    for (uint32_t i = 0; e->st.jobs_active > 0 && i < e->st.job_count; i++) {
        const struct job *j = e->st.jobs[i];
        const struct record_job *r = &j->image;
        if (j->number > after && needs_evidence(j) && j->sending.verdict == VERDICT_NONE &&
            r->sent >= r->sample && r->counts.open > 0 && span_equal(r->queue_name, name) &&
            lanes_count(e, j->number) == 0 && next_sent(e, j, 0) != 0)
            return j->number;
    }
    return 0;
}

void engine_sample_targets(struct engine *e, uint32_t job, struct send_targets *targets) {
    const struct job *j = job_by_number(&e->st, job);
    for (uint32_t i = 0; j && (i = next_sent(e, j, i));) {
        const struct slot *s = slot_at(&e->st, i);
        const struct outbound_route route = outbound_route_of_job(e, s, &j->image);
        (void)send_targets_add(e, targets, s, &route);
    }
}

void engine_sample_report(struct engine *e, int64_t now, uint32_t job,
                          const struct sample_report *report) {
    if (!engine_sample_is_undecided(e, job))
        return;
    struct job *j = job_by_number(&e->st, job);
    struct job_sending *s = &j->sending;
    if (s->progress_at == 0 || report->is_too_early ||
        (report->ahead >= 0 && (s->ahead < 0 || report->ahead < s->ahead))) {
        s->progress_at = now;
        s->ahead = report->ahead;
        s->idle_reports = 0;
    }
    bool is_overdue =
        ++s->idle_reports >= IDLE_REPORTS_MIN && now >= s->progress_at + report->period_ms;
    text_replace(&s->waiting_for, report->reason);
    if (report->finding == SAMPLE_TAKEN) {
        s->verdict = VERDICT_TAKEN;
        s->passes_at = now + report->period_ms;
        text_replace(
            &s->waiting_for,
            span_str("the consumer has taken the sample; waiting for letters that fail again"));
    } else if (report->finding == SAMPLE_UNPROVABLE || is_overdue) {
        s->verdict = VERDICT_UNPROVEN;
    } else {
        return;
    }
    for (uint32_t i = 0; (i = next_sent(e, j, i));) {
        int64_t due_at = slot_extra(&e->st, slot_at(&e->st, i))->next_at;
        timers_set(&e->st.timers, i, due_at > s->passes_at ? due_at : s->passes_at);
    }
}

void engine_sample_report_loss(struct engine *e, struct span name) {
    for (uint32_t i = 0; i < e->st.job_count; i++) {
        struct job *j = e->st.jobs[i];
        if (!needs_evidence(j) || j->image.counts.open == 0 ||
            !span_equal(j->image.queue_name, name))
            continue;
        j->sending.verdict = VERDICT_UNPROVEN;
        text_replace(
            &j->sending.waiting_for,
            span_str("the broker deleted unread records, which may have been second failures"));
    }
}

bool sample_keeps_open(const struct job *j, int64_t now) {
    return needs_evidence(j) && (j->sending.verdict == VERDICT_NONE || now < j->sending.passes_at);
}

bool sample_lacks_evidence(const struct job *j, char ret_reason[static SAMPLE_REASON_MAX]) {
    /* A letter that returned is evidence itself. */
    if (!needs_evidence(j) || j->sending.verdict == VERDICT_TAKEN || j->image.counts.succeeded == 0)
        return false;
    const struct span reason = span_cut_utf8(
        span_str(
            j->sending.verdict == VERDICT_UNPROVEN && j->sending.waiting_for
                ? j->sending.waiting_for
                : "it was not observed, because the server restarted, the source was removed or its letters went to workers"),
        SAMPLE_REASON_MAX - sizeof NO_EVIDENCE);
    snprintf(ret_reason, SAMPLE_REASON_MAX, NO_EVIDENCE "%.*s", (int)reason.n, reason.p);
    return true;
}
