#include "engine/redrive/jobs/deployment.h"

#include "engine/inspect/search/letter_search.h"
#include "engine/letters.h"
#include "engine/prefetch.h"
#include "engine/redrive/jobs/jobs.h"
#include "engine/redrive/jobs/order.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/jobs/phase.h"
#include "engine/redrive/jobs/selection.h"
#include "engine/store/append.h"
#include "engine/store/transition.h"

#include <inttypes.h>
#include <sys/param.h>

enum { DETAIL_BYTES_MAX = 256, NS_PER_MS = 1000000 };

bool job_needs_deployment(const struct record_job *r) {
    return r->when_deployed && (r->state == JOB_SAMPLING || r->state == JOB_RUNNING) &&
           !r->selecting && (r->counts.remaining > 0 || r->is_reselecting);
}

bool job_has_tried(const struct record_job *r, const struct letter *l) {
    return r->when_deployed && l->dead_seq > r->fence;
}

bool engine_deployment_next(struct engine *e, int64_t now, uint32_t after, struct job_view *ret) {
    for (uint32_t i = 0; e->st.jobs_active > 0 && i < e->st.job_count; i++) {
        const struct job *j = e->st.jobs[i];
        if (j->number <= after || !job_needs_deployment(&j->image))
            continue;
        const struct record_job image = job_image(j);
        *ret = view_of_job(e, now, &image);
        if (image.awaits_deployment)
            ret->state = JOB_WAITING;
        return true;
    }
    return false;
}

/* Without disk space, the job is unchanged. */
static void emit_change(struct engine *e, struct job *j, struct record_job *r, int64_t now,
                        struct span detail) {
    r->changed_at = now;
    if (!r->awaits_deployment)
        r->stop_reason = (struct span){0};
    if (!r->awaits_deployment &&
        r->sent == r->sent_before) { /* the sample's failures will follow this place */
        r->cursor_died_at = now;
        r->cursor_seq = engine_fence(e);
    }
    buf_clear(&e->result);
    buf_add_str(&e->result, r->awaits_deployment ? "waiting again: "
                            : r->lacks_versions  ? "probing: "
                                                 : "deployed: ");
    buf_add_span(&e->result, detail);
    struct audit_entry entry =
        job_entry(r, now, AUDIT_JOB_CHANGED, &(struct act){.actor = r->actor});
    entry.result = buf_span(&e->result);
    entry.related = buf_span(&j->related);
    if (!log_has_room(e->log, LOG_USE_SETTLE, job_bytes(r) + audit_bytes(&entry)))
        return;
    emit_job(e, r, &entry);
    j->due_ns = now * NS_PER_MS; /* the wait earns no burst */
    text_replace(&j->sending.waiting_for, r->awaits_deployment ? detail : (struct span){0});
}

struct failure_search {
    const struct record_job *job;
    const struct slot *found;
};

static bool find_failure(void *ctx, const struct slot *s, const struct letter *l) {
    struct failure_search *search = ctx;
    if (l->job == search->job->job && job_has_tried(search->job, l) && l->redrive_count > 0)
        search->found = s;
    return search->found == NULL;
}

/* Adds the version on which the letter failed, as a selection would. */
static void add_failed_version(struct engine *e, struct record_job *r, const struct slot *s) {
    struct record_job counted = *r;
    counted.force = true;
    const bool is_counted =
        selection_add(&(struct selection){.engine = e, .job = &counted}, s, slot_letter(&e->st, s));
    r->lacks_versions = counted.lacks_versions || !is_counted;
    r->version_count = counted.version_count;
    memcpy(r->versions, counted.versions, sizeof r->versions);
}

/* Gives the next failed letter its redrive back, which wakes the job. False if none is left. */
static bool refund_next(struct engine *e, const struct job *j) {
    struct record_job r = job_image(j);
    struct letter_place next = {r.cursor_died_at, r.cursor_seq};
    struct time_budget budget = engine_budget(e);
    struct walk w = job_walk_after(e, &r, next, &budget);
    struct failure_search search = {.job = &r};
    if (letters_walk(e, &w, find_failure, &search, &next) && !search.found)
        return false;
    log_frame_begin(e->log, job_bytes(&r) + LIMIT_WORKER + LOG_STATE_ROOM);
    if (search.found) {
        struct record_state refund =
            change_of(e, search.found, (int64_t)search.found->updated_at, EVENT_NONE);
        message_transition(e, &refund, ON_REFUND);
        append_state(e, &refund);
        add_failed_version(e, &r, search.found);
        next = (struct letter_place){refund.image.letter.died_at, refund.image.letter.dead_seq};
    }
    r.cursor_died_at = next.died_at;
    r.cursor_seq = next.dead_seq;
    append_job(e, &r);
    log_frame_end(e->log);
    return true;
}

void deployment_retry(struct engine *e, struct job *j, int64_t now, const char *failure) {
    if (!j->image.lacks_versions && refund_next(e, j))
        return;
    struct record_job r = job_image(j);
    if (r.lacks_versions) {
        r.is_reselecting = true;
    } else { /* it is shown as stopped, and its failed letters stay dead */
        /* If they are gone, so is their version, and only probes limit further attempts. */
        r.lacks_versions = r.version_count <= r.failed_samples + 1;
        if (r.counts.remaining > 0 && !r.lacks_versions)
            r.stop_reason = span_str(failure);
        r.sent_before = r.sent;
        job_reset_share(&r);
    }
    r.awaits_deployment = true;
    r.is_probing = false;
    r.failed_samples++;
    emit_change(e, j, &r, now, span_str(failure));
    job_unload(j);
    j->sending.suspects = 0;
    j->window = (struct job_window){0};
}

static void probe_when_due(struct engine *e, struct job *j, int64_t now, struct span detail) {
    struct record_job r = job_image(j);
    const int64_t interval_ms = job_quiet_ms(&r) << MIN(r.failed_samples, LIMIT_PROBES);
    const int64_t left_ms = r.changed_at + MIN(interval_ms, LIMIT_PROBE_INTERVAL_MS) - now;
    if (left_ms > 0 && now >= r.changed_at) { /* server time can move back */
        buf_clear(&e->result);
        buf_add_span(&e->result, detail);
        buf_printf(&e->result, "; probe %d of %d is due in %" PRId64 " s", r.failed_samples + 1,
                   LIMIT_PROBES, (left_ms + 999) / 1000);
        text_replace(&j->sending.waiting_for, buf_span(&e->result));
        return;
    }
    job_set_state(&r, JOB_SAMPLING, now);
    r.lacks_versions = r.is_probing = true;
    r.awaits_deployment = r.sample_passed = false;
    r.sent_before = r.sent;
    job_reset_share(&r);
    emit_change(e, j, &r, now, detail);
}

void engine_deployment_report(struct engine *e, int64_t now, uint32_t number,
                              enum deployment deployment, struct span detail) {
    struct job *j = job_by_number(&e->st, number);
    if (!j || !job_needs_deployment(&j->image) || j->image.is_reselecting)
        return;
    struct record_job r = job_image(j);
    detail = span_cut_utf8(detail, DETAIL_BYTES_MAX);
    const bool may_probe = deployment == DEPLOYMENT_UNKNOWN;
    /* After a probe has gone out, or an operator has overridden the last one, the outcomes decide. */
    const bool has_probed = r.lacks_versions && (!r.awaits_deployment || r.sent > r.sent_before ||
                                                 r.failed_samples >= LIMIT_PROBES);
    const bool may_send = deployment == DEPLOYMENT_DONE || (may_probe && has_probed);
    if (r.awaits_deployment == may_send) {
        r.awaits_deployment = !may_send;
        emit_change(e, j, &r, now, detail);
    } else if (!may_send && may_probe) {
        probe_when_due(e, j, now, detail);
    } else if (!may_send) {
        text_replace(&j->sending.waiting_for, detail);
    }
}
