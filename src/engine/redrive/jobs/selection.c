#include "engine/redrive/jobs/selection.h"

#include "base/number.h"
#include "engine/inspect/search/letter_search.h"
#include "engine/letters.h"
#include "engine/redrive/jobs/ambiguity.h"
#include "engine/redrive/jobs/deployment.h"
#include "engine/redrive/jobs/job_audit.h"
#include "engine/redrive/jobs/jobs.h"
#include "engine/redrive/jobs/order.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/jobs/phase.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/redrive/unwrap.h"
#include "engine/store/append.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "engine/store/shared_payloads.h"
#include "engine/store/transition.h"
#include "model/dialect/dialect.h"
#include "model/dialect/task_limit.h"
#include "model/metadata/metadata.h"

#include <stdio.h>
#include <sys/param.h>

/* Letters per step that need a record each. */
#define TAKEOVERS_MAX 100
#define RESELECTIONS_MAX 32

/* -- selecting ------------------------------------------------------------------------------- */

/* Another job in which the letter remains, or NULL. */
static const struct job *other_job(const struct engine *e, const struct slot *s, uint32_t job) {
    const uint32_t number = slot_letter(&e->st, s)->job;
    return slot_job_part(e, s) == JOB_PART_REMAINING && number != job
               ? job_by_number(&e->st, number)
               : NULL;
}

/* False if the version on which the letter failed is unknown, or does not fit. */
static bool count_version(struct record_job *r, const struct record_group *g,
                          const struct letter *l) {
    const struct span name = record_group_version_name(g, l->version);
    if (name.n == 0)
        return false;
    for (unsigned i = 0; i < r->version_count; i++)
        if (span_equal(r->versions[i].name, name)) {
            r->versions[i].total++;
            return true;
        }
    if (r->version_count == GROUP_VERSIONS_STORED)
        return false;
    r->versions[r->version_count++] = (struct group_version){.name = name, .total = 1};
    return true;
}

/* Only the workers of the job's queue, or of `to`, are watched. */
static bool has_unwatched_workers(const struct record_job *r, const struct record_group *g) {
    return r->is_outbound || r->home ||
           (!r->to && g->source.n > 0 && !span_equal(g->source, r->queue_name));
}

/* A job that is too small for the default sample still gets it if it would reset a retry count. In a local queue, the job follows the
 * retries, so the sample is only needed to hold back further letters. */
static bool may_need_sample(const struct record_job *r, bool is_collected) {
    return r->sample == SAMPLE_BY_DEFAULT && r->counts.remaining < LIMIT_SAMPLE_FROM &&
           (is_collected || r->counts.remaining >= LIMIT_SAMPLE);
}

/* A large payload is not read, so any task counts. */
static bool may_reset_retry_count(struct engine *e, const struct slot *s, bool is_outbound) {
    struct record_message m;
    read_message_but(e, s, DEADLINE_PAYLOAD_MAX, &e->message, &m);
    const struct span payload = m.payload.p != NULL ? m.payload : (struct span){0};
    if (!is_outbound)
        return task_limit_is_set(TASK_RETRY_COUNT, (struct span){0}, payload);
    struct dialect_view view;
    dialect_view_init(&view,
                      &(struct dialect_letter){.broker = DIALECT_OTHER_BROKER,
                                               .mapping = &(struct dialect_mapping){0},
                                               .headers = metadata_unpack(m.envelope).headers,
                                               .value = payload,
                                               .origin = &SOURCE_ORIGIN_UNKNOWN});
    const bool has_count = dialect_has_retry_count(&view);
    dialect_view_release(&view);
    return has_count ||
           (s->payload_bytes > DEADLINE_PAYLOAD_MAX && !m.damaged_at &&
            task_limit_may_follow(read_payload_prefix(e, s, TASK_PREFIX_BYTES, &e->message)));
}

bool selection_add(struct selection *sel, const struct slot *s, const struct letter *l) {
    struct engine_state *st = &sel->engine->st;
    struct record_job *r = sel->job;
    r->counts.selected++;
    sel->route = (struct outbound_route){0};
    const struct queue *q = r->queue ? queue_by_number(st, r->queue) : queue_at(st, s->queue);
    bool at_limit = !r->is_return && l->redrive_count >= q->effective.base.redrive_limit;
    const struct job *other = other_job(sel->engine, s, r->job);
    if (other && (r->kind != JOB_REDRIVE || job_locks_letters(&other->image))) {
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
        if (ambiguity_is_guess(sel->engine, s, r, sel->filter)) {
            r->counts.skipped[SKIP_NO_ORIGIN]++;
            return false;
        }
        const struct record_group *g = &group_at(st, l->group)->image;
        if (!count_version(r, g, l) || has_unwatched_workers(r, g))
            r->lacks_versions = r->when_deployed;
        if (may_need_sample(r, sel->route.is_outbound) &&
            may_reset_retry_count(sel->engine, s, sel->route.is_outbound))
            r->sample = LIMIT_SAMPLE;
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
        job_set_state(r, JOB_RUNNING, r->changed_at);
}

struct taking {
    struct selection selection;
    struct job *job;
    uint64_t *ids;
    uint32_t n, takeovers;
    bool is_regrouped; /* a cause has received letters since the fence (regroup.h, R4) */
};

static enum prefetch_parts parts_read(void *ctx, const struct slot *s) {
    const struct selection *sel = &((const struct taking *)ctx)->selection;
    const uint8_t destination = slot_extra(&sel->engine->st, s)->destination;
    const bool is_read =
        sel->job->is_return || may_need_sample(sel->job, destination != 0) ||
        error_queue_may_restore(sel->engine, s, queue_at(&sel->engine->st, s->queue)) ||
        destination == DESTINATION_UNCACHED;
    return sel->job->kind == JOB_REDRIVE && is_read ? PREFETCH_RECORD : PREFETCH_NONE;
}

static bool take_letter(void *ctx, const struct slot *s, const struct letter *l) {
    struct taking *t = ctx;
    const struct filter *filter = job_filter(t->job);
    t->is_regrouped |= group_at(&t->selection.engine->st, l->group)->image.moved_in_seq >
                           t->selection.job->fence &&
                       filter_selects_by_cause(filter);
    if (selection_add(&t->selection, s, l)) {
        t->ids[t->n++] = s->id;
        t->takeovers += other_job(t->selection.engine, s, t->job->number) != NULL ||
                        slot_awaits_retry(&t->selection.engine->st, s);
        job_relate_queues(t->selection.engine, t->job, s);
    }
    return t->n < RECORD_JOB_IDS && t->takeovers < TAKEOVERS_MAX;
}

static void append_letters(struct engine *e, const struct record_job_letters *r) {
    uint8_t meta[RECORD_JOB_LETTERS_META_MAX];
    log_record_append(e->log, RECORD_JOB_LETTERS, span_of(meta, record_job_letters_put(meta, r)),
                      NULL, 0);
    apply_job_letters(&e->st, r);
}

/* A stopped job skips the letters that it loses. One whose retry a job still awaits has died again there. */
static void append_takeovers(struct engine *e, const struct taking *t) {
    for (uint32_t i = 0; t->takeovers > 0 && i < t->n; i++) {
        const struct slot *s = slot_at(&e->st, slot_find(&e->st, t->ids[i]));
        const struct job *other = other_job(e, s, t->job->number);
        if (other) {
            append_record(
                e, &(struct any_record){RECORD_JOB_SKIP,
                                        .job_skip = {other->number, t->ids[i], SKIP_OTHER_JOB}});
        } else if (slot_awaits_retry(&e->st, s)) {
            struct record_state r = change_of(e, s, (int64_t)s->updated_at, EVENT_NONE);
            message_transition(e, &r, ON_RETRY_ABANDONED);
            append_state(e, &r);
        }
    }
}

void job_select_some(struct engine *e, struct job *j, int64_t now, struct time_budget *budget) {
    struct record_job r = job_image(j);
    struct walk w = {.query = {.filter = job_filter(j),
                               .oldest_first = true,
                               .has_after = true,
                               .after = {r.cursor_died_at, r.cursor_seq},
                               .fence = r.fence},
                     .only = queue_by_number(&e->st, r.queue),
                     .is_stored_only = r.only_in_use, /* a move task empties one queue */
                     .budget = budget,
                     .parts_read = parts_read};
    struct taking t = {
        .selection = {.engine = e, .job = &r, .filter = job_filter(j)}, .job = j, .ids = e->ids};
    struct letter_place next = w.query.after;
    /* Nothing had died, or all of it goes with its queue. */
    bool is_nothing = r.fence == 0 || (r.queue && (!w.only || w.only->dropping));
    bool is_last = is_nothing || letters_walk(e, &w, take_letter, &t, &next);
    if (!is_last && w.looked_at == 0) /* the first letter has to wait */
        return;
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
    const char *refusal = NULL;
    if (is_last && j->has_count_max && r.counts.remaining > j->count_max) {
        snprintf(result, sizeof result, "%s letters match now, but only %s were confirmed",
                 number_grouped(r.counts.remaining).text, number_grouped(j->count_max).text);
        refusal = result;
    }
    if (t.is_regrouped)
        refusal = "letters were moved between causes after the job was planned";
    if (refusal) {
        entry.result = r.stop_reason = span_str(refusal);
        job_set_state(&r, JOB_CANCELLED, now);
        t.n = t.takeovers > 0 ? 0 : t.n;
    }
    log_frame_begin(e->log, log_record_bytes(RECORD_JOB_LETTERS_META_MAX, 0) + job_bytes(&r) +
                                audit_bytes(&entry) +
                                t.takeovers * log_record_bytes(STATE_RECORD_BYTES, 0));
    if (is_last || refusal)
        append_audit(e, &entry);
    append_takeovers(e, &t);
    if (t.n > 0)
        append_letters(e, &(struct record_job_letters){.job = r.job, .count = t.n, .ids = t.ids});
    append_job(e, &r);
    log_frame_end(e->log);
    if (is_last && (r.is_outbound || r.sample > 0)) /* the order of selection does not apply */
        job_unload(j);
    budget_charge(budget, t.n * COST_CHANGE);
}

/* -- selecting the letters of a failed sample again ---------------------------------------------- */

struct reselection {
    const struct engine_state *state;
    struct record_job *job;
    uint64_t ids[RESELECTIONS_MAX];
    uint32_t count, count_max;
};

static bool reselect_letter(void *ctx, const struct slot *s, const struct letter *l) {
    struct reselection *sel = ctx;
    struct record_job *r = sel->job;
    if (l->job != r->job || l->job_part != JOB_PART_NONE || !job_has_tried(r, l) ||
        l->redrive_count == 0 || l->edited_to || letter_lease_of(sel->state, s).token)
        return true;
    sel->ids[sel->count++] = s->id;
    r->lacks_versions |= !count_version(r, &group_at(sel->state, l->group)->image, l);
    return sel->count < sel->count_max;
}

void job_reselect_some(struct engine *e, struct job *j, struct time_budget *budget) {
    struct record_job r = job_image(j);
    struct letter_place next = {r.cursor_died_at, r.cursor_seq};
    struct walk w = job_walk_after(e, &r, next, budget);
    const uint64_t failures = r.counts.died_again - r.died_before;
    struct reselection sel = {
        .state = &e->st, .job = &r, .count_max = (uint32_t)MIN(failures, RESELECTIONS_MAX)};
    r.is_reselecting =
        failures > 0 && (!letters_walk(e, &w, reselect_letter, &sel, &next) || sel.count > 0);
    r.cursor_died_at = next.died_at;
    r.cursor_seq = next.dead_seq;
    if (!r.is_reselecting) {
        r.lacks_versions |= failures > 0; /* a letter is gone, and its version with it */
        job_reset_share(&r);
        r.sent_before = r.sent;
    }
    job_unload(j);
    log_frame_begin(e->log, job_bytes(&r) + sel.count * log_record_bytes(STATE_RECORD_BYTES, 0));
    append_job(e, &r);
    for (uint32_t i = 0; i < sel.count; i++) {
        const struct slot *s = slot_at(&e->st, slot_find(&e->st, sel.ids[i]));
        struct record_state refund = change_of(e, s, (int64_t)s->updated_at, EVENT_NONE);
        message_transition(e, &refund, ON_RESELECT);
        append_state(e, &refund);
    }
    log_frame_end(e->log);
    budget_charge(budget, sel.count * COST_CHANGE);
}
