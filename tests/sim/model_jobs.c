/* The model of jobs that remove messages: their start, selection and changes. Their ticks are in model_job_tick.c. Redrives have no
 * model; lifecycle_world.h checks their promises. */
#include "sim/model_int.h"

#include "base/limits.h"

#include <assert.h>

struct model_job *model_job(struct model *m, uint32_t number) {
    return number > 0 && number <= m->job_count && !m->jobs[number - 1].is_forgotten
               ? &m->jobs[number - 1]
               : NULL;
}

bool model_job_has_ended(const struct model_job *j) {
    return j->state == JOB_DONE || j->state == JOB_CANCELLED;
}

uint64_t model_active_jobs(const struct model *m) {
    uint64_t n = 0;
    for (size_t i = 0; i < m->job_count; i++)
        n += !model_job_has_ended(&m->jobs[i]);
    return n;
}

struct model_job *job_of(struct model *m, const struct model_message *x) {
    struct model_job *j = x->part == JOB_PART_REMAINING ? model_job(m, x->job) : NULL;
    return j && !model_job_has_ended(j) ? j : NULL;
}

struct job_counts *job_leave(struct model *m, struct model_message *x) {
    struct model_job *j = job_of(m, x);
    if (j)
        j->counts.remaining--;
    x->part = JOB_PART_NONE;
    return j ? &j->counts : NULL;
}

/* -- filters ----------------------------------------------------------------------------------------- */

/* A letter has that of its cause; where its worker named the cause, that of its last failure. */
static bool is_of_class(const struct model *m, const struct model_message *x, bool as_letter,
                        uint64_t cause) {
    const struct model_group *g = as_letter ? &m->groups[x->group - 1] : NULL;
    bool is_by_cause = g && !g->is_explicit, has_error = is_by_cause ? g->has_error : x->has_error;
    uint32_t tag = is_by_cause ? g->error_tag : x->error_tag;
    struct span class = has_error ? error_class_kept(tag) : (struct span){0};
    const uint8_t want[] = {'C', 'a', 'u', 's', 'e', (uint8_t)('A' + cause)};
    return cause == CAUSES ? class.n >= 5 && span_equal(span_of(class.p, 5), span_of(want, 5))
                           : span_equal(class, span_of(want, 6));
}

static bool is_wanted(const struct model *m, const struct letter_filter *f, int64_t parsed_at,
                      const struct model_message *x, bool as_letter) {
    int64_t keep_ms;
    switch (f->by) {
    case BY_NOTHING:
    case BY_COUNT:
        break;
    case BY_REASON:
        return (uint64_t)x->reason == f->value;
    case BY_CLASS:
        return is_of_class(m, x, as_letter, f->value);
    case BY_REDRIVES:
        return x->redrive_count > f->value;
    case BY_PAYLOAD:
        return x->payload.is_json && x->payload.k >= 0 && (uint64_t)x->payload.k == f->value;
    case BY_GROUP:
        return m->groups[x->group - 1].key == f->value;
    case BY_HEADER:
        return x->headers.is_json && x->headers.k >= 0 && (uint64_t)x->headers.k == f->value;
    case BY_AGE:
        return (as_letter ? x->died_at : x->created_at) < parsed_at - (int64_t)f->value * 1000;
    case BY_EXPIRES:
        keep_ms = m->queues[x->queue].policy.keep_dead_ms;
        return keep_ms && x->died_at + keep_ms > parsed_at + (int64_t)f->value * 1000;
    case BY_VERSION:
        return x->death_version == f->value;
    case BY_PRIORITY:
        return x->priority > f->value;
    case BY_EDITED:
        return (x->edited_to != 0) == (f->value != 0);
    }
    return true;
}

/* What is no JSON says neither yes nor no. */
static bool is_judged(const struct letter_filter *f, const struct model_message *x) {
    const struct content *c = f->by == BY_PAYLOAD  ? &x->payload
                              : f->by == BY_HEADER ? &x->headers
                                                   : NULL;
    return !c || c->is_json || c->bytes == 0;
}

bool model_matches(const struct model *m, const struct letter_filter *f, int64_t parsed_at,
                   const struct model_message *x) {
    return model_is_letter(x) && is_judged(f, x) &&
           is_wanted(m, f, parsed_at, x, true) != f->is_negated;
}

bool model_matches_waiting(const struct model *m, const struct letter_filter *f, int64_t parsed_at,
                           const struct model_message *x) {
    return x->state == STATE_PENDING && is_judged(f, x) &&
           is_wanted(m, f, parsed_at, x, false) != f->is_negated;
}

bool model_was_sent_since(const struct model_message *x, int64_t at) {
    return x->sent_at > at && x->updated_at > at;
}

/* -- selecting ----------------------------------------------------------------------------------------- */

static bool is_its_queue(const struct model *m, const struct model_job *j, int queue) {
    return j->queue < 0 || (j->queue == queue && m->queues[queue].exists &&
                            m->queues[queue].serial == j->queue_serial);
}

/* The first in order of death behind the place that selection has come to; NULL = none. */
static struct model_message *next_candidate(struct model *m, const struct model_job *j) {
    struct model_message *best = NULL;
    for (size_t i = 0; i < m->message_count; i++) {
        struct model_message *x = &m->messages[i];
        bool is_behind = x->died_at > j->reached_at ||
                         (x->died_at == j->reached_at && x->dead_seq > j->reached_seq);
        bool is_first = !best || x->died_at < best->died_at ||
                        (x->died_at == best->died_at && x->dead_seq < best->dead_seq);
        if (model_is_letter(x) && is_behind && is_first && x->dead_seq <= j->fence &&
            (is_its_queue(m, j, x->queue) || is_its_queue(m, j, model_owner_of(x))) &&
            model_matches(m, &j->filter, j->ages_from, x))
            best = x;
    }
    return best;
}

static void select_one(struct model *m, struct model_job *j, struct model_message *x) {
    j->reached_at = x->died_at;
    j->reached_seq = x->dead_seq;
    j->counts.selected++;
    const struct model_job *other = job_of(m, x);
    if (other && other != j) {
        j->counts.skipped[SKIP_OTHER_JOB]++;
        return;
    }
    j->counts.remaining++;
    x->job = j->number;
    x->part = JOB_PART_REMAINING;
}

struct job_look {
    uint32_t number;
    bool is_found;
    struct job_view *view;
};

static bool look_at_job(void *ctx, const struct job_view *v) {
    struct job_look *look = ctx;
    look->is_found = v->number == look->number;
    *look->view = *v;
    return false;
}

bool job_view_of(struct engine *e, int64_t now, uint32_t number, struct job_view *ret) {
    struct job_look look = {.number = number, .view = ret};
    engine_jobs(e, now, 0, number + 1, look_at_job, &look);
    return look.is_found;
}

bool job_select(struct run *r, struct model_job *j) {
    struct job_view v = {0};
    if (r->look && !job_view_of(r->look, r->op->now, j->number, &v))
        object(r, "there is no job %u", j->number);
    uint64_t n = remember(r, v.counts.selected) - j->counts.selected;
    bool is_last = remember(r, !v.is_selecting);
    if ((n == 0 && !is_last) || !next_frame(r))
        return false;
    for (; n > 0; n--) {
        struct model_message *x = next_candidate(r->m, j);
        if (!x) {
            object(r, "job %u selected letters that do not match", j->number);
            break;
        }
        select_one(r->m, j, x);
    }
    if (!is_last)
        return false;
    const struct model_message *x = next_candidate(r->m, j);
    if (x)
        object(r, "job %u did not select message %llu", j->number, (unsigned long long)x->id);
    j->selecting = false;
    return true;
}

/* -- making -------------------------------------------------------------------------------------------- */

void audit_job(struct run *r, const struct model_job *j, enum audit_action action, struct who who) {
    audit_add(r->m, &(struct model_audit){.at = r->op->now,
                                          .action = action,
                                          .count = j->counts.selected,
                                          .target = j->number,
                                          .queue = (int8_t)j->queue,
                                          .who = who,
                                          .scope = j->filter});
}

static struct model_job *job_make(struct model *m, const struct op *op) {
    const struct op_job *p = &op->job;
    uint64_t fence = (p->kind == JOB_CANCEL ? m->next_id : m->next_dead_seq) - 1;
    assert(m->job_count < MODEL_JOBS);
    struct model_job *j = &m->jobs[m->job_count++];
    *j = (struct model_job){
        .number = (uint32_t)m->job_count,
        .kind = p->kind,
        .state = JOB_RUNNING,
        .selecting = true,
        .queue = op->queue,
        .queue_serial = op->queue >= 0 ? m->queues[op->queue].serial : 0,
        .filter = p->filter,
        .fence = p->has_fence && p->fence < fence ? p->fence : fence,
        .ages_from = p->ages_from ? p->ages_from : op->now,
        .why = op->why,
        .who = op->who,
        .created_at = op->now,
        .changed_at = op->now,
        .reached_at = INT64_MIN,
    };
    return j;
}

/* The oldest that is over makes way. */
static void forget_oldest(struct run *r) {
    struct model *m = r->m;
    uint64_t kept = 0;
    struct model_job *oldest = NULL;
    for (size_t i = 0; i < m->job_count; i++) {
        struct model_job *j = &m->jobs[i];
        kept += !j->is_forgotten;
        if (!oldest && !j->is_forgotten && model_job_has_ended(j))
            oldest = j;
    }
    if (kept >= LIMIT_JOBS_KEPT && oldest && next_frame(r))
        oldest->is_forgotten = true;
}

void job_start(struct run *r, struct outcome *ret) {
    const struct op *op = r->op;
    bool is_there = op->queue < 0 || r->m->queues[op->queue].exists;
    if (!is_there)
        ret->error = ERR_NO_QUEUE;
    else if (model_active_jobs(r->m) >= LIMIT_JOBS_ACTIVE)
        ret->error = ERR_TOO_MANY_JOBS;
    else if (op->error == ERR_DISK_FULL)
        ret->error = ERR_DISK_FULL;
    if (ret->error != OK)
        return;
    forget_oldest(r);
    if (!next_frame(r))
        return;
    struct model_job *j = job_make(r->m, op);
    ret->ids[0] = j->number;
    ret->n = 1;
    audit_job(r, j, AUDIT_JOB_CREATED, op->who);
    if (j->kind == JOB_CANCEL)
        job_cancel(r, j);
    else if (job_select(r, j))
        audit_job(r, j, AUDIT_JOB_CHANGED, (struct who){.actor = j->who.actor});
}

const struct model_job *model_plan(struct model *m, struct op *op) {
    struct model_job *j = job_make(m, op);
    for (size_t i = 0; i < m->message_count && j->kind == JOB_CANCEL; i++)
        j->counts.selected +=
            m->messages[i].id <= j->fence && m->messages[i].queue == j->queue &&
            (j->ages_from >= op->now || !model_was_sent_since(&m->messages[i], j->ages_from)) &&
            model_matches_waiting(m, &j->filter, j->ages_from, &m->messages[i]);
    j->counts.remaining = j->counts.selected;
    for (struct model_message *x; j->kind != JOB_CANCEL && (x = next_candidate(m, j));)
        select_one(m, j, x);
    j->selecting = false;
    return j;
}

/* -- changing ------------------------------------------------------------------------------------------ */

void job_change(struct run *r, struct outcome *ret) {
    const struct op *op = r->op;
    const struct job_change *c = &op->job.change;
    struct model_job *j = model_job(r->m, op->job.number);
    if (!j)
        ret->error = ERR_NO_JOB;
    else if (model_job_has_ended(j))
        ret->error = c->has_state && c->state == j->state ? OK : ERR_WRONG_STATE;
    else if (op->error == ERR_DISK_FULL)
        ret->error = ERR_DISK_FULL;
    if (ret->error != OK || model_job_has_ended(j) || !next_frame(r))
        return;
    if (c->has_state)
        j->state = c->state;
    if (j->state == JOB_CANCELLED)
        j->ended_at = op->now;
    j->changed_at = op->now;
    audit_job(r, j, AUDIT_JOB_CHANGED, op->who);
}
