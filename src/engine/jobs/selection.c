/* Selects the letters of a job, and puts them in the order in which they go. */
#include "engine/jobs/jobs.h"

#include "base/number.h"
#include "engine/dead_letters/letter_source.h"
#include "engine/jobs/job_audit.h"

#include <stdio.h>

#define LOOKS_PER_LETTER 5 /* so many letters looked at take as long as one that is changed */

/* -- selecting ------------------------------------------------------------------------------- */

static bool is_taken(const struct engine *e, const struct letter *l, uint32_t job) {
    if (l->job_part != JOB_PART_REMAINING || l->job == job)
        return false;
    const struct job *other = job_by_number(&e->st, l->job);
    return other && !job_has_ended(other);
}

static void count_version(struct record_job *r, struct span name) {
    for (unsigned i = 0; i < r->version_count; i++)
        if (span_equal(r->versions[i].name, name)) {
            r->versions[i].total++;
            return;
        }
    if (r->version_count < GROUP_VERSIONS_STORED)
        r->versions[r->version_count++] = (struct group_version){.name = name, .total = 1};
}

bool selection_add(struct selection *sel, const struct slot *s, const struct letter *l) {
    struct engine_state *st = &sel->engine->st;
    struct record_job *r = sel->job;
    r->counts.selected++;
    sel->route = (struct outbound_route){0};
    const struct queue *q = r->queue ? queue_by_number(st, r->queue) : queue_at(st, s->queue);
    bool at_limit = !r->is_return && l->redrive_count >= q->effective.base.redrive_limit;
    if (is_taken(sel->engine, l, r->job)) {
        r->counts.skipped[SKIP_OTHER_JOB]++;
        return false;
    }
    if (letter_lease_of(st, s).token) {
        r->counts.skipped[SKIP_TAKEN]++;
        return false;
    }
    if (r->kind == JOB_REDRIVE) {
        r->redriven_before += l->redrive_count > 0;
        r->at_limit += at_limit;
        if (l->edited_to && !r->force) {
            r->counts.skipped[SKIP_EDITED]++;
            return false;
        }
        if (at_limit && !r->force) {
            r->counts.skipped[SKIP_REDRIVE_LIMIT]++;
            return false;
        }
        sel->route = outbound_route_of_job(sel->engine, s, r);
        r->is_outbound |= sel->route.is_outbound;
        if (sel->route.refusal) {
            r->counts.skipped[SKIP_UNSENDABLE]++;
            return false;
        }
        const struct record_group *g = &group_at(st, l->group)->image;
        if (l->version < g->version_count)
            count_version(r, g->versions[l->version].name);
        if (r->when_deployed && !sel->deployment_refusal)
            sel->deployment_refusal = deployment_refusal(sel, g, l);
    }
    r->counts.remaining++;
    return true;
}

void settle_sample(struct record_job *r) {
    if (r->sample == SAMPLE_BY_DEFAULT)
        r->sample = r->counts.selected > LIMIT_SAMPLE_FROM ? LIMIT_SAMPLE : 0;
    if (r->sample == 0)
        r->sample_passed = true;
    if (r->sample_passed && r->state == JOB_SAMPLING)
        r->state = JOB_RUNNING;
}

struct taking {
    struct selection selection;
    struct job *job;
    uint64_t *ids;
    uint32_t n, looked;
    bool is_regrouped; /* a cause has received letters since the fence (regroup.h, R4) */
};

/* True if a merge, a split or a late error can make a letter match. */
static bool selects_by_cause(const struct filter *f) {
    static const enum filter_word words[] = {WORD_GROUP,      WORD_ERROR,   WORD_MESSAGE,
                                             WORD_ROOT_CLASS, WORD_VERSION, WORD_WORKER,
                                             WORD_TEXT};
    for (size_t i = 0; f != NULL && i < sizeof words / sizeof *words; i++)
        if (filter_has(f, words[i]))
            return true;
    return false;
}

static bool take_letter(void *ctx, const struct slot *s, const struct letter *l) {
    struct taking *t = ctx;
    const struct filter *filter = job_filter(t->job);
    t->is_regrouped |= group_at(&t->selection.engine->st, l->group)->image.moved_in_seq >
                           t->selection.job->fence &&
                       selects_by_cause(filter);
    if (selection_add(&t->selection, s, l)) {
        t->ids[t->n++] = s->id;
        job_relate_queues(t->selection.engine, t->job, s);
    }
    t->looked++;
    return t->looked < LIMIT_JOB_LETTERS;
}

static void append_letters(struct engine *e, const struct record_job_letters *r) {
    uint8_t meta[RECORD_JOB_LETTERS_META_MAX];
    log_record_append(e->log, RECORD_JOB_LETTERS, span_of(meta, record_job_letters_put(meta, r)),
                      NULL, 0);
    apply_job_letters(&e->st, r);
}

uint32_t job_select_some(struct engine *e, struct job *j, int64_t now) {
    struct record_job r = job_image(j);
    struct walk w = {.query = {.filter = job_filter(j),
                               .oldest_first = true,
                               .has_after = true,
                               .after = {r.cursor_died_at, r.cursor_seq},
                               .fence = r.fence},
                     .only = queue_by_number(&e->st, r.queue),
                     .is_stored_only = r.only_in_use, /* a move task empties one queue */
                     .looked_most = LIMIT_JOB_LOOKS,
                     .reads_most = LIMIT_JOB_READS};
    struct taking t = {.selection = {.engine = e, .job = &r}, .job = j, .ids = e->ids};
    struct letter_place next = w.query.after;
    /* Nothing had died, or all of it goes with its queue. */
    bool is_nothing = r.fence == 0 || (r.queue && (!w.only || w.only->dropping));
    bool is_last = is_nothing || letters_walk(e, &w, take_letter, &t, &next);
    r.cursor_died_at = next.died_at;
    r.cursor_seq = next.dead_seq;
    r.selecting = !is_last;
    r.unjudged += w.unjudged;
    char result[128];
    const struct act who = {.actor = r.actor};
    struct audit_entry entry = job_entry(&r, now, AUDIT_JOB_CHANGED, &who);
    entry.related = buf_span(&j->related);
    if (is_last) {
        settle_sample(&r);
        snprintf(result, sizeof result, "%s selected, %s of them skipped",
                 number_grouped(r.counts.selected).text,
                 number_grouped(job_skipped(&r.counts)).text);
        entry.result = span_str(result);
    }
    const char *refusal = t.selection.deployment_refusal;
    if (is_last && j->has_count_max && r.counts.remaining > j->count_max) {
        snprintf(result, sizeof result, "%s letters match now, but only %s were confirmed",
                 number_grouped(r.counts.remaining).text, number_grouped(j->count_max).text);
        refusal = result;
    }
    if (t.is_regrouped)
        refusal = "letters were moved between causes after the job was planned";
    if (refusal) {
        entry.result = r.stop_reason = span_str(refusal);
        r.state = JOB_CANCELLED;
        r.changed_at = r.ended_at = now;
    }
    log_frame_begin(e->log, log_record_bytes(RECORD_JOB_LETTERS_META_MAX, 0) + job_bytes(&r) +
                                audit_bytes(&entry));
    if (is_last || refusal)
        append_audit(e, &entry);
    if (t.n > 0)
        append_letters(e, &(struct record_job_letters){.job = r.job, .count = t.n, .ids = t.ids});
    append_job(e, &r);
    log_frame_end(e->log);
    if (is_last && r.is_outbound) { /* their order is in their origins, which job_load_some reads */
        send_order_release(&j->order);
        j->is_loaded = false;
        j->loaded_to = (struct letter_place){0};
    }
    return t.looked + 1 + (uint32_t)((w.looked_at + LOOKS_PER_LETTER * w.reads) / LOOKS_PER_LETTER);
}

/* -- the order of sending -------------------------------------------------------------------- */

struct loading {
    struct engine *engine;
    struct job *job;
    uint32_t reads;
};

static bool load_letter(void *ctx, const struct slot *s, const struct letter *l) {
    struct loading *loading = ctx;
    if (l->job == loading->job->number && l->job_part == JOB_PART_REMAINING) {
        if (loading->job->image.is_outbound && letter_is_collected(loading->engine, s))
            send_order_add(&loading->job->order, s->id, outbound_rank(loading->engine, s));
        else
            job_add_letter(&loading->engine->st, loading->job, s);
        job_relate_queues(loading->engine, loading->job, s);
        loading->reads += loading->job->image.is_outbound;
    }
    return loading->reads < LIMIT_JOB_READS;
}

/* Finds the letters that say they remain in the job, in the order of going: a step of it; then the job is
 * loaded. Returns how much was done, in letters. */
uint32_t job_load_some(struct engine *e, struct job *j) {
    const struct record_job *r = &j->image;
    struct walk w = {.query = {.oldest_first = true,
                               .has_after = j->loaded_to.dead_seq > 0,
                               .after = j->loaded_to},
                     .only = r->queue ? queue_by_number(&e->st, r->queue) : NULL,
                     .looked_most = LIMIT_JOB_LOOKS,
                     .reads_most = 1}; /* for its filter, it reads none */
    if (w.only && w.only->dropping)
        w.only = NULL; /* its letters in other queues remain */
    struct loading loading = {.engine = e, .job = j};
    j->is_loaded =
        r->kind == JOB_CANCEL || letters_walk(e, &w, load_letter, &loading, &j->loaded_to);
    return (uint32_t)(w.looked_at / LOOKS_PER_LETTER) + loading.reads + 1;
}
