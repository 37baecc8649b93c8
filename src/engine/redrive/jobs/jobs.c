#include "engine/redrive/jobs/jobs.h"

#include "engine/inspect/masking.h"
#include "engine/inspect/search/letter_search.h"
#include "engine/letters.h"
#include "engine/prefetch.h"
#include "engine/redrive/jobs/cancel.h"
#include "engine/redrive/jobs/control.h"
#include "engine/redrive/jobs/deployment.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/jobs/phase.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/sources.h"
#include "engine/state/pause_bypass.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/source_records.h"
#include "engine/store/space.h"
#include "engine/topology.h"
#include "model/dialect/attempt.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* -- who says so ----------------------------------------------------------------------------- */

struct audit_entry job_entry(const struct record_job *r, int64_t now, enum audit_action action,
                             const struct act *who) {
    return (struct audit_entry){.at = now,
                                .action = action,
                                .count = r->counts.selected,
                                .target = r->job,
                                .queue = r->queue_name,
                                .actor = who->actor,
                                .scope = r->filter,
                                .reason = who->reason};
}

void emit_job(struct engine *e, const struct record_job *r, const struct audit_entry *entry) {
    log_frame_begin(e->log, job_bytes(r) + audit_bytes(entry));
    append_audit(e, entry); /* first: its spans may point into what the job's image replaces */
    append_job(e, r);
    log_frame_end(e->log);
}

struct record_job job_image(const struct job *j) {
    struct record_job r = j->image;
    r.job = j->number;
    return r;
}

struct span job_actor(uint32_t number, char text[static 24]) {
    snprintf(text, 24, "job %" PRIu32, number);
    return span_str(text);
}

bool job_sends_copies(const struct record_job *r) {
    return r->patch.n > 0 && !attempt_patch_resets_counters(r->patch);
}

enum filter_scope job_filter_scope(enum job_kind kind) {
    return kind == JOB_CANCEL ? FILTER_WAITING : FILTER_LETTERS;
}

const struct filter *job_filter(struct job *j) {
    if (!j->filter && j->image.filter.n > 0) {
        j->filter =
            filter_parse_kept(j->image.filter, job_filter_scope(j->image.kind), j->image.ages_from);
        assert(j->filter); /* it was parsed before the job was made */
    }
    return j->filter;
}

/* -- showing --------------------------------------------------------------------------------- */

int64_t job_quiet_ms(const struct record_job *r) {
    return r->quiet_seconds != 0 ? r->quiet_seconds * INT64_C(1000) : LIMIT_WORKER_SEEN_MS;
}

static bool is_claiming(const struct queue *q, int64_t since, struct span version) {
    for (int i = 0; q->claimers && i < CLAIMERS; i++) {
        const struct claimer *c = &q->claimers[i];
        if (c->at && c->at >= since && span_equal(span_of(c->version, c->bytes), version))
            return true;
    }
    return false;
}

/* The queue that gets the letters; NULL for a discard, when it is gone, or when it is not one. */
static const struct queue *receiver(const struct engine *e, const struct record_job *r) {
    return r->kind == JOB_REDRIVE && !r->home ? queue_by_number(&e->st, r->to ? r->to : r->queue)
                                              : NULL;
}

/* Its letters go to the queues that their rows name. */
static bool is_outbox_queue(const struct engine *e, struct span name) {
    const struct source_entry *source = source_definition(e, name);
    return source != NULL && source_is_outbox(source->definition);
}

void view_job_warnings(const struct engine *e, int64_t now, const struct record_job *r,
                       const struct queue *q, struct job_view *v) {
    struct job_warnings *w = &v->warnings;
    *w = (struct job_warnings){.redriven_before = r->redriven_before, .at_limit = r->at_limit};
    if (q)
        w->queue = span_of(q->name, q->name_bytes);
    v->version_count = r->version_count;
    for (unsigned i = 0; i < r->version_count; i++) {
        v->versions[i] =
            (struct job_version){.name = r->versions[i].name, .count = r->versions[i].total};
        v->versions[i].is_claiming =
            q && is_claiming(q, now - job_quiet_ms(r), r->versions[i].name);
        w->old_version_claims |= v->versions[i].is_claiming;
    }
    if (!q || job_phase_of(r) == JOB_PHASE_ENDED)
        return;
    w->is_paused = q->paused_at != 0 && (!job_bypasses_pause(r) || r->state == JOB_STOPPED);
    w->is_breaker_open = !r->is_outbound && q->breaker != BREAKER_CLOSED;
    struct source_view source;
    if (r->is_outbound && engine_source(e, r->queue_name, &source)) {
        w->is_source_paused = source.is_paused;
        w->is_source_full = source_definition(e, source.name)->coverage == COVERAGE_FULL;
    }
    bool skips_all = r->counts.selected > 0 && r->counts.selected == job_skipped(&r->counts);
    w->has_no_worker = !skips_all && !r->is_outbound && !r->is_return &&
                       !queue_has_worker(q, now) && !is_outbox_queue(e, w->queue) &&
                       engine_queue_role(e, w->queue).role != QUEUE_ROLE_DELAY;
}

bool job_locks_letters(const struct record_job *r) {
    return r->stop_reason.n == 0 || job_phase_of(r) == JOB_PHASE_HELD;
}

struct job_view view_of_job(const struct engine *e, int64_t now, const struct record_job *r) {
    struct job_view v = {
        .number = r->job,
        .kind = r->kind,
        .state = r->state,
        .is_selecting = r->selecting,
        .queue = r->queue_name,
        .to = r->to ? r->to_name : (struct span){0},
        .topic = r->to ? span_of(NULL, 0) : r->to_name,
        .is_outbound = r->is_outbound,
        .filter = r->filter,
        .name = r->name,
        .actor = r->actor,
        .reason = r->reason,
        .patch = r->patch,
        .stop_reason = r->stop_reason,
        .why = r->why,
        .fence = r->fence,
        .ages_from = r->ages_from,
        .unjudged = r->unjudged,
        .rate_milli = r->rate_milli,
        .sample = r->sample,
        .stop_if_ppm = r->stop_if_ppm,
        .force = r->force,
        .clear_deaths = r->clear_deaths,
        .home = r->home,
        .hold = r->hold,
        .bypass_pause = r->bypass_pause,
        .without_evidence = r->without_evidence,
        .is_return = r->is_return,
        .is_adaptive = r->is_adaptive,
        .when_deployed = r->when_deployed,
        .lacks_versions = r->lacks_versions,
        .failed_samples = r->failed_samples,
        .observe_seconds = r->observe_seconds,
        .sends_once = r->sends_once,
        .quiet_ms = job_quiet_ms(r),
        .is_awaiting_approval = job_phase_of(r) == JOB_PHASE_HELD,
        .counts = r->counts,
        .sent = r->sent,
        .new_since_is_complete = true,
        .created_at = r->created_at,
        .changed_at = r->changed_at,
        .ended_at = r->ended_at,
    };
    if (r->sample == SAMPLE_BY_DEFAULT)
        v.sample = LIMIT_SAMPLE; /* as far as one can tell now */
    view_job_warnings(e, now, r, receiver(e, r), &v);
    return v;
}

/* Beyond these, the reply says that its count is incomplete. */
enum { NEWCOMER_LETTERS_MAX = 5000, NEWCOMER_READS_MAX = 200 };

struct newcomers {
    const struct job *job;
    uint64_t count;
    bool is_over;
};

static bool count_newcomer(void *ctx, const struct slot *s, const struct letter *l) {
    (void)s;
    struct newcomers *n = ctx;
    /* The fence may be older than the job. */
    n->is_over = l->died_at < n->job->image.created_at && l->dead_seq <= n->job->image.fence;
    n->count += l->dead_seq > n->job->image.fence && l->job != n->job->number;
    return !n->is_over;
}

/* The newest deaths come first: those since the job was made are looked at. */
static void view_newcomers(struct engine *e, struct job *j, struct job_view *v) {
    if (j->image.kind == JOB_CANCEL || j->image.fence == engine_fence(e))
        return;
    struct walk w = {.query = {.filter = job_filter(j)},
                     .looked_max = NEWCOMER_LETTERS_MAX,
                     .reads_max = NEWCOMER_READS_MAX};
    w.only = queue_by_number(&e->st, j->image.queue);
    if (j->image.queue && (!w.only || w.only->dropping))
        return;
    struct newcomers n = {.job = j};
    struct letter_place next;
    bool is_last = letters_walk(e, &w, count_newcomer, &n, &next);
    v->new_since = n.count;
    v->new_since_is_complete = is_last || n.is_over;
}

/* True if a version on which no letter failed has asked for work since the job's last change. */
static bool has_new_version(const struct queue *q, const struct record_job *r) {
    for (int i = 0; q && q->claimers && i < CLAIMERS; i++) {
        const struct claimer *c = &q->claimers[i];
        bool is_new = c->at >= r->changed_at;
        for (unsigned k = 0; is_new && k < r->version_count; k++)
            is_new = !span_equal(span_of(c->version, c->bytes), r->versions[k].name);
        if (is_new)
            return true;
    }
    return false;
}

/* Scripts rely on the state `stopped` after a failed sample, although the job continues with the next version. */
static void view_failed_sample(const struct engine *e, const struct record_job *r,
                               struct job_view *v) {
    if (has_new_version(receiver(e, r), r)) {
        v->stop_reason = (struct span){0};
        return;
    }
    v->state = JOB_STOPPED;
    v->waiting_for = span_str("another worker version, with which the job continues by itself");
}

/* Of a job that is at work: with what holds it up. */
static struct job_view view_job(struct engine *e, int64_t now, const struct job *j) {
    struct record_job image = job_image(j);
    struct job_view v = view_of_job(e, now, &image);
    const struct queue *full = j->full ? queue_by_number(&e->st, j->full) : NULL;
    if (full && !job_has_ended(j))
        v.warnings.full = span_of(full->name, full->name_bytes);
    const struct queue *lot = queue_by_number(&e->st, j->sending.returned_to);
    if (lot)
        v.warnings.returned_to = span_of(lot->name, lot->name_bytes);
    v.unsent = image.is_outbound && image.counts.open > 0 ? lanes_count(e, j->number) : 0;
    v.unsent = MIN(v.unsent, MIN(v.sent, image.counts.open));
    v.sent -= v.unsent;
    v.refusal = span_str(j->sending.refusal);
    v.suspected_failure = span_str(j->sending.suspected_failure);
    if (image.counts.unverified > 0)
        v.missing_proof = job_missing_proof(j);
    v.warnings.resent = j->sending.resent;
    v.warnings.equal_contents = j->sending.equal_contents;
    if (image.awaits_deployment && job_needs_deployment(&image))
        v.state = JOB_WAITING;
    pacing_view(e, now, j, &v);
    if (v.state == JOB_WAITING && job_phase_of(&image) == JOB_PHASE_FAILED_VERSION)
        view_failed_sample(e, &image, &v);
    return v;
}

enum err engine_job(struct engine *e, int64_t now, uint32_t number, struct job_view *ret) {
    struct job *j = job_by_number(&e->st, number);
    if (!j)
        return ERR_NO_JOB;
    *ret = view_job(e, now, j);
    mask_job(e, ret);
    view_newcomers(e, j, ret);
    return OK;
}

void engine_jobs(struct engine *e, int64_t now, int kind, uint32_t before,
                 bool (*f)(void *ctx, const struct job_view *job), void *ctx) {
    for (uint32_t i = e->st.job_count; i > 0; i--) {
        const struct job *j = e->st.jobs[i - 1];
        if ((before && j->number >= before) || (kind && (int)j->image.kind != kind))
            continue;
        struct job_view v = view_job(e, now, j);
        if (v.filter.n + v.patch.n > 0 && !engine_prefetch_masks(e, v.queue))
            v.filter = v.patch = (struct span){0};
        mask_job(e, &v);
        if (!f(ctx, &v))
            return;
    }
}

/* -- making ---------------------------------------------------------------------------------- */

/* A dead-letter queue: none died in it, and without another word each goes where it came from. */
static bool has_only_moved(const struct engine *e, const struct queue *q) {
    /* The count omits the moved letters of a deleted queue, and could match by coincidence. */
    return !q->deleted_at && q->moved_letters > 0 &&
           queue_letter_count(&e->st, q) == q->moved_letters;
}

/* What was sent to the queue itself. */
static void add_plain(const struct engine *e, const struct queue *q, struct record_job *r) {
    uint64_t n = q->count[STATE_PENDING] - q->moved_letters;
    if (r->to && n > 0) {
        r->takes_plain = true;
        r->fence = waiting_fence(e);
    } else if (!r->to) {
        r->counts.selected = r->counts.skipped[SKIP_NO_ORIGIN] = n;
    }
}

enum err job_image_of_new(const struct engine *e, int64_t now, const struct job_new *job,
                          struct record_job *ret) {
    const struct queue *q = NULL, *to = NULL;
    if (job->queue.n > 0 && !(q = queue_by_name(&e->st, job->queue)))
        return ERR_NO_QUEUE;
    if (job->to.n > 0 && !(to = queue_by_name(&e->st, job->to)))
        return ERR_NO_QUEUE;
    bool samples = job->kind == JOB_REDRIVE && job->sample > 0;
    struct act who = act_cut(&job->act);
    uint64_t fence = job->kind == JOB_CANCEL ? waiting_fence(e) : engine_fence(e);
    *ret = (struct record_job){
        .job = e->st.next_job,
        .kind = job->kind,
        .state = samples ? JOB_SAMPLING : JOB_RUNNING,
        .selecting = true,
        .sample_passed = !samples,
        .force = job->force,
        .clear_deaths = job->clear_deaths,
        .home = job->home || (job->kind == JOB_REDRIVE && q && !to && has_only_moved(e, q)),
        .hold = samples && job->hold,
        .bypass_pause = job->bypass_pause,
        .without_evidence = job->without_evidence,
        .is_return = job->is_return,
        .is_adaptive = job->is_adaptive,
        .when_deployed = job->when_deployed,
        .awaits_deployment = job->when_deployed,
        .quiet_seconds = job->quiet_seconds,
        .observe_seconds = job->observe_seconds,
        .sends_once = job->sends_once,
        .only_in_use = job->only_in_use,
        .queue = q ? q->number : 0,
        .to = to && to != q ? to->number : 0,
        .fence = job->has_fence && job->fence < fence ? job->fence : fence,
        .ages_from = job->ages_from ? job->ages_from : now,
        .rate_milli = job->rate_milli,
        .sample = samples ? job->sample : 0,
        .stop_if_ppm = job->kind == JOB_REDRIVE ? job->stop_if_ppm : STOP_NEVER,
        .why = job->why,
        .created_at = now,
        .changed_at = now,
        .cursor_died_at = INT64_MIN,
        .queue_name = job->queue,
        .to_name = to && to != q ? job->to : job->topic,
        .filter = job->filter,
        .name = job->name,
        .actor = who.actor,
        .reason = who.reason,
        .patch = job->patch,
        .idempotency_key = job->idempotency_key,
    };
    if (job->with_plain && q)
        add_plain(e, q, ret);
    return OK;
}

enum err engine_job_find(struct engine *e, int64_t now, enum job_kind kind, struct span key,
                         uint32_t *ret_number) {
    for (uint32_t i = e->st.job_count; i > 0; i--) {
        const struct record_job *r = &e->st.jobs[i - 1]->image;
        if (r->created_at < now - LIMIT_JOB_KEY_MS)
            break;
        if (r->kind == kind && key.n > 0 && span_equal(r->idempotency_key, key)) {
            *ret_number = e->st.jobs[i - 1]->number;
            return OK;
        }
    }
    return ERR_NO_JOB;
}

static void forget_oldest(struct engine *e) {
    for (uint32_t i = 0; i < e->st.job_count; i++) {
        const struct job *j = e->st.jobs[i];
        if (!job_has_ended(j) || j->image.counts.open > 0)
            continue;
        emit_record(e, &(struct any_record){RECORD_JOB_GONE, .number = j->number});
        return;
    }
}

enum log_use job_log_use(const struct record_job *r) {
    if (r->kind != JOB_REDRIVE)
        return r->kind == JOB_PURGE ? LOG_USE_REMOVE : LOG_USE_SETTLE;
    /* Copies add live data, and so does the origin of a message that moves to another queue. */
    return r->patch.n > 0 || r->to ? LOG_USE_OPTIONAL : LOG_USE_CLAIM;
}

/* A job and its audit entries stay in the log, so it may start from the reserve only if its queue has
 * candidates, and from the deliveries' part only if it removes them all. */
static enum log_use start_use(const struct engine *e, const struct record_job *r) {
    const struct queue *q = queue_by_number(&e->st, r->queue);
    bool removes_all = q && r->kind != JOB_REDRIVE && r->filter.n == 0;
    if (!removes_all && !space_allows_job(e))
        return LOG_USE_OPTIONAL;
    if (!q)
        return job_log_use(r);
    uint64_t count =
        r->kind == JOB_CANCEL ? q->count[STATE_PENDING] : queue_letter_count(&e->st, q);
    return count > 0 ? job_log_use(r) : LOG_USE_OPTIONAL;
}

/* Makes the job's first records, and checks that they may be written. */
static enum err prepare_start(const struct engine *e, int64_t now, const struct job_new *job,
                              struct record_job *r, struct audit_entry *entry) {
    const enum err err = job_image_of_new(e, now, job, r);
    if (err != OK)
        return err;
    if (e->st.jobs_active >= LIMIT_JOBS_ACTIVE)
        return ERR_TOO_MANY_JOBS;
    const struct act who = {.actor = r->actor, .reason = r->reason};
    *entry = job_entry(r, now, AUDIT_JOB_CREATED, &who);
    entry->result = span_str(r->when_deployed ? "redrive when deployed" : job_kind_name(r->kind));
    return log_has_room(e->log, start_use(e, r), job_bytes(r) + audit_bytes(entry)) ? OK
                                                                                    : ERR_DISK_FULL;
}

enum err engine_job_check(const struct engine *e, int64_t now, const struct job_new *job) {
    struct record_job r;
    struct audit_entry entry;
    return prepare_start(e, now, job, &r, &entry);
}

enum err engine_job_start(struct engine *e, int64_t now, const struct job_new *job,
                          uint32_t *ret_number) {
    struct record_job r;
    struct audit_entry entry;
    const enum err err = prepare_start(e, now, job, &r, &entry);
    if (err != OK)
        return err;
    if (e->st.job_count >= LIMIT_JOBS_KEPT)
        forget_oldest(e);
    emit_job(e, &r, &entry);
    struct job *j = job_by_number(&e->st, r.job);
    j->is_loaded = true;
    j->has_count_max = job->has_count_max;
    j->count_max = job->count_max;
    j->due_ns = now * 1000000;
    cancel_note_start(e, j, job->ages_from != 0);
    /* The reply shows the selection of a small job, so the first step does not depend on a clock. */
    if (!job_due(e, j, now,
                 &(struct time_budget){.guaranteed = COST_STEP + RECORD_JOB_IDS * COST_VISIT}))
        job_wake(&e->st, j); /* the disk is full: engine_tick tries again */
    *ret_number = r.job;
    return OK;
}

/* -- changing -------------------------------------------------------------------------------- */

static void say_change(struct engine *e, const struct job_change *c) {
    buf_clear(&e->result);
    if (c->has_state)
        buf_add_str(&e->result, c->state == JOB_RUNNING ? "resumed" : job_state_name(c->state));
    if (c->has_rate && c->rate_milli)
        buf_printf(&e->result, "%srate %.10g/s", e->result.n ? ", " : "",
                   (double)c->rate_milli / 1000);
    else if (c->has_rate)
        buf_printf(&e->result, "%sno rate", e->result.n ? ", " : "");
    if (c->has_stop_if && c->stop_if_ppm != STOP_NEVER)
        buf_printf(&e->result, "%sstop_if %.10g", e->result.n ? ", " : "",
                   (double)c->stop_if_ppm / 1000000);
    else if (c->has_stop_if)
        buf_printf(&e->result, "%sno stop_if", e->result.n ? ", " : "");
}

static enum job_event event_of(enum job_state wanted) {
    assert(wanted == JOB_PAUSED || wanted == JOB_RUNNING || wanted == JOB_CANCELLED);
    return wanted == JOB_PAUSED    ? JOB_EVENT_PAUSE
           : wanted == JOB_RUNNING ? JOB_EVENT_RESUME
                                   : JOB_EVENT_CANCEL;
}

enum err engine_job_change(struct engine *e, int64_t now, uint32_t number,
                           const struct job_change *change, const struct act *act) {
    struct job *j = job_by_number(&e->st, number);
    if (!j)
        return ERR_NO_JOB;
    if (job_has_ended(j))
        return change->has_state && change->state == j->image.state ? OK : ERR_WRONG_STATE;
    struct record_job r = job_image(j);
    if (change->has_state)
        job_obey(&r, now, job_next(e, j, event_of(change->state)).action);
    if (change->has_rate)
        r.rate_milli = change->rate_milli;
    if (change->has_stop_if)
        r.stop_if_ppm = change->stop_if_ppm;
    r.changed_at = now;
    struct act who = act_cut(act);
    say_change(e, change);
    struct audit_entry entry = job_entry(&r, now, AUDIT_JOB_CHANGED, &who);
    entry.result = buf_span(&e->result);
    entry.related = buf_span(&j->related);
    enum log_use use = r.state == JOB_CANCELLED    ? LOG_USE_SETTLE
                       : r.state != j->image.state ? job_log_use(&r)
                                                   : LOG_USE_OPTIONAL;
    if (!log_has_room(e->log, use, job_bytes(&r) + audit_bytes(&entry)))
        return ERR_DISK_FULL;
    if (j->image.state == JOB_STOPPED && r.state == JOB_RUNNING) {
        j->sending.suspects = 0;
        j->recent = (struct job_recent){0};
    }
    emit_job(e, &r, &entry);
    j->due_ns = now * 1000000;
    bool withdraws = r.state == JOB_CANCELLED && (r.is_outbound || lanes_count(e, number) > 0);
    const struct queue *q = withdraws ? queue_by_number(&e->st, r.queue) : NULL;
    /* Without room, the sender withdraws them later. */
    enum err err = q ? lanes_withdraw(e, now, q, number) : OK;
    return err == ERR_DISK_FULL ? OK : err;
}
