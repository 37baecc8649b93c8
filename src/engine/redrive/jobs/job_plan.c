#include "engine/redrive/jobs/job_plan.h"

#include "base/mem.h"
#include "engine/inspect/search/letter_search.h"
#include "engine/letters.h"
#include "engine/prefetch.h"
#include "engine/redrive/jobs/cancel.h"
#include "engine/redrive/jobs/duplicates.h"
#include "engine/redrive/jobs/jobs.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/jobs/selection.h"
#include "engine/redrive/resend.h"
#include "engine/redrive/sources/targets.h"
#include "engine/redrive/unwrap.h"
#include "engine/send_targets.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "engine/store/source_records.h"
#include "model/dialect/attempt.h"
#include "model/dialect/text.h"
#include "model/dialect/workflow.h"
#include "model/metadata/header_table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    COMPARED_MAX = 100000
}; /* letters of a plan without `once` that are searched for duplicates */

static void add_destination(struct job_plan *p, uint64_t number) {
    size_t i = 0;
    while (i < p->destination_count && p->destinations[i] != number)
        i++;
    if (i == JOB_RELATED_MAX)
        return;
    p->destination_count += i == p->destination_count;
    p->destinations[i] = number;
    p->destination_letters[i]++;
}

static void check_for_counters(struct job_plan *p, const struct slot *s) {
    struct engine *e = p->selection.engine;
    struct job_warnings *w = &p->found.job.warnings;
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    struct buf list = {.max = SIZE_MAX};
    const struct span headers = message_headers(e, &m);
    if (headers.n > 0 && p->counter_options.n == 0) {
        attempt_add_counter_options(header_list_from_json(headers, &list), p->image.patch,
                                    &p->counter_options);
    }
    buf_release(&list);
    struct envelope v;
    const bool has_deaths = text_contains(headers, "\"x-death\"") ||
                            (envelope_unpack(m.envelope, &v) == OK && v.death_count > 0);
    w->keeps_deaths |= has_deaths && !p->image.clear_deaths && letter_was_parked(e, s);
}

static void check_for_duplicate(struct job_plan *p, const struct slot *s, uint64_t handler) {
    struct failure_key key;
    if (p->image.is_return || (!p->image.sends_once && p->image.counts.selected > COMPARED_MAX) ||
        !failure_key_read(p->selection.engine, s, handler, &key))
        return;
    p->found.job.warnings.duplicates += duplicates_contain(&p->duplicates, key);
    duplicates_add(&p->duplicates, key);
}

/* This takes a disk read, so one letter represents its cause group. */
static void check_cause(struct job_plan *p, const struct slot *s, const struct letter *l) {
    bool *is_sampled = &p->is_sampled[l->group % (2 * LIMIT_GROUPS)];
    if (*is_sampled)
        return;
    *is_sampled = true;
    p->found.job.warnings.may_have_copies |= error_queue_may_have_copy(p->selection.engine, s);
    check_for_counters(p, s);
}

/* A cause group's letters are read only while they are Celery tasks. */
static void check_for_chord(struct job_plan *p, const struct slot *s, const struct letter *l) {
    struct engine *e = p->selection.engine;
    bool *lacks_celery = &p->lacks_celery[l->group % (2 * LIMIT_GROUPS)];
    if (*lacks_celery || p->found.job.warnings.has_chord_member)
        return;
    struct record_message m;
    read_message_but(e, s, DEADLINE_PAYLOAD_MAX, &e->message, &m);
    const enum celery_kind kind = celery_kind_of(message_headers(e, &m), m.payload);
    *lacks_celery = kind == CELERY_NONE;
    p->found.job.warnings.has_chord_member = kind == CELERY_CHORD_MEMBER;
}

static void plan_resend(struct job_plan *p, const struct slot *s, const struct letter *l) {
    struct engine *e = p->selection.engine;
    struct resend_request request = resend_request_of_job(e, &p->image);
    request.is_dry_run = true;
    enum job_skip why;
    if (resend_is_skipped(resend_plan(e, s, p->image.created_at, &request, &p->resend), &why)) {
        p->image.counts.remaining--;
        p->image.counts.skipped[why]++;
        p->refusal = p->refusal ? p->refusal : p->resend.refusal;
        return;
    }
    if (!p->selection.route.is_outbound) {
        add_destination(p, p->resend.to->number);
        check_cause(p, s, l);
        if (request.to)
            ambiguity_add(e, &p->ambiguity, s, request.to);
        address_changes_add(e, &p->addresses, s, p->resend.to, request.to != NULL);
    }
    uint64_t handler = 0;
    if (letter_is_collected(e, s) && !p->image.is_return)
        handler = ambiguity_add_collected(e, &p->ambiguity, s, p->selection.route.topic,
                                          p->image.to_name.n > 0);
    check_for_duplicate(p, s, handler);
    check_for_chord(p, s, l);
}

static void add_other_job(struct job_outlook *found, uint32_t job) {
    for (size_t i = 0; i < found->other_job_count; i++)
        if (found->other_jobs[i] == job)
            return;
    if (found->other_job_count < JOB_RELATED_MAX)
        found->other_jobs[found->other_job_count++] = job;
}

static enum prefetch_parts parts_read(void *ctx, const struct slot *s) {
    (void)s;
    const struct job_plan *p = ctx;
    return p->image.patch.n > 0           ? PREFETCH_ALL
           : p->image.kind == JOB_REDRIVE ? PREFETCH_RECORD
                                          : PREFETCH_NONE;
}

static bool plan_letter(void *ctx, const struct slot *s, const struct letter *l) {
    struct job_plan *p = ctx;
    const uint64_t taken = p->image.counts.skipped[SKIP_OTHER_JOB];
    const uint64_t without_origin = p->image.counts.skipped[SKIP_NO_ORIGIN];
    if (selection_add(&p->selection, s, l)) {
        if (p->found.n < JOB_EXAMPLES)
            p->found.ids[p->found.n++] = s->id;
        if (p->image.kind == JOB_REDRIVE)
            plan_resend(p, s, l);
    } else if (p->image.counts.skipped[SKIP_OTHER_JOB] > taken) {
        add_other_job(&p->found, l->job);
    }
    if (p->image.counts.skipped[SKIP_NO_ORIGIN] > without_origin)
        ambiguity_add_skipped(p->selection.engine, &p->ambiguity, s);
    const struct outbound_route *route = &p->selection.route;
    if (route->is_outbound && !route->refusal)
        (void)send_targets_add(p->selection.engine, &p->targets, s, route);
    if (p->refusal == NULL)
        p->refusal = route->refusal;
    return true;
}

/* The warnings are about the first destination that has any. */
static void view_destinations(const struct engine *e, int64_t now, const struct job_plan *p,
                              struct job_outlook *o) {
    const struct job_warnings *w = &o->job.warnings;
    for (size_t i = 0; i < p->destination_count; i++) {
        const struct queue *q = queue_by_number(&e->st, p->destinations[i]);
        if (!q || q->dropping)
            continue;
        if (o->destination_count == 0 ||
            !(w->is_paused || w->has_no_worker || w->old_version_claims))
            view_job_warnings(e, now, &p->image, q, &o->job);
        o->job.round_ms = MAX(o->job.round_ms, pacing_round_ms(q));
        const uint64_t count = p->destination_letters[i];
        o->job.backlog_ms = MAX(o->job.backlog_ms, pacing_backlog_ms(q, count, true));
        o->job.backlog_min_ms = MAX(o->job.backlog_min_ms, pacing_backlog_ms(q, count, false));
        o->destinations[o->destination_count++] = span_of(q->name, q->name_bytes);
    }
}

/* Their groups may go before the next step. */
static void keep_versions(struct job_plan *p) {
    for (; p->versions_kept < p->image.version_count; p->versions_kept++) {
        struct span *name = &p->image.versions[p->versions_kept].name;
        uint8_t *copy = p->versions[p->versions_kept];
        assert(name->n <= sizeof p->versions[0]);
        if (name->n > 0)
            memcpy(copy, name->p, name->n);
        name->p = copy;
    }
}

/* The caller reads them, and a long plan may have outlasted their stay in the cache. */
static bool prefetch_examples(struct engine *e, const struct job_plan *p) {
    for (const struct send_target *t = p->targets.first; t; t = t->next)
        for (size_t i = 0; i < t->example_count; i++)
            if (!engine_prefetch(e, &t->examples[i].id, 1, PREFETCH_ALL))
                return false;
    return engine_prefetch(e, p->found.ids, p->found.n,
                           p->image.patch.n > 0 ? PREFETCH_ALL : PREFETCH_VIEW);
}

/* True when all were looked at. */
static bool plan_letters(struct engine *e, struct job_plan *p) {
    struct record_job *r = &p->image;
    struct walk *w = &p->walk;
    struct letter_place next = {0};
    w->only = r->queue ? queue_by_number(&e->st, r->queue) : NULL;
    bool is_nothing = r->fence == 0 || (r->queue && (!w->only || w->only->dropping));
    p->selection.engine = e;
    w->parts_read = parts_read;
    bool is_complete = is_nothing || letters_walk(e, w, plan_letter, p, &next);
    keep_versions(p);
    w->query.has_after = true;
    w->query.after = next;
    return is_complete;
}

enum err engine_job_plan_begin(struct engine *e, int64_t now, const struct job_new *job,
                               struct job_plan **ret) {
    struct record_job r;
    enum err err = job_image_of_new(e, now, job, &r);
    if (err != OK)
        return err;
    if (r.kind == JOB_CANCEL && r.ages_from == now)
        cancel_note_plan(e, &r);
    struct job_plan *p = mem_alloc(sizeof *p);
    p->image = r;
    p->image.job = 0; /* a job that starts between two steps gets the next number */
    p->selection.job = &p->image;
    p->targets.observe_ms = 1000 * (int64_t)r.observe_seconds;
    p->targets.patch = r.patch;
    resend_plan_init(&p->resend);
    buf_init(&p->counter_options, SIZE_MAX);
    struct filter_error error;
    if (job->filter.n > 0)
        p->filter = filter_parse(job->filter, job_filter_scope(r.kind), r.ages_from, &error);
    assert(p->filter || job->filter.n == 0);
    p->selection.filter = p->filter;
    p->walk.query =
        (struct letter_query){.filter = p->filter, .oldest_first = true, .fence = r.fence};
    *ret = p;
    return OK;
}

void engine_job_plan_use_scan(struct job_plan *p, struct scan *scan) {
    if (p->image.kind != JOB_CANCEL)
        p->walk.query.scan = scan;
}

bool engine_job_plan_step(struct engine *e, int64_t now, struct job_plan *p,
                          struct job_outlook *ret) {
    struct record_job *r = &p->image;
    struct time_budget budget = engine_budget(e);
    p->walk.budget = &budget;
    bool is_complete = r->kind == JOB_CANCEL ? plan_waiting(e, p) : plan_letters(e, p);
    p->walk.budget = NULL;
    *ret = p->found;
    ret->looked_at = p->walk.looked_at;
    ret->job.counts = r->counts;
    if (!is_complete || !prefetch_examples(e, p))
        return false;
    r->selecting = false;
    r->unjudged = p->walk.unjudged;
    settle_sample(r);
    ret->job = view_of_job(e, now, r);
    view_destinations(e, now, p, ret);
    ret->job.warnings.may_have_copies = p->found.job.warnings.may_have_copies;
    ret->job.warnings.has_chord_member = p->found.job.warnings.has_chord_member;
    ret->job.warnings.counter_options = buf_span(&p->counter_options);
    ret->job.warnings.keeps_deaths = p->found.job.warnings.keeps_deaths;
    ret->job.warnings.duplicates = p->found.job.warnings.duplicates;
    ret->job.warnings.ambiguity = ambiguity_view(e, &p->ambiguity);
    address_changes_view(e, &p->addresses, &ret->job.warnings);
    ret->job.warnings.refusal = p->refusal;
    ret->targets = p->targets.first ? &p->targets : NULL;
    return true;
}

void engine_job_plan_end(struct job_plan *p) {
    if (p == NULL)
        return;
    send_targets_release(&p->targets);
    resend_plan_release(&p->resend);
    duplicates_release(&p->duplicates);
    duplicates_release(&p->ambiguity.seen);
    buf_release(&p->counter_options);
    filter_free(p->filter);
    free(p);
}
