/* Redrives that wait for a deployment (docs/decisions/0131-redrive-when-deployed.md). The engine keeps whether a job
 * waits; service/deployments.h knows the workers and decides.
 *
 *   waiting --new version--------------------> sample --passes--> running
 *    ^  `----versions unknown, interval over--> probe --^ |
 *    `--------- reselecting <------fails----------'-------'  */
#include "engine/jobs/jobs.h"
#include "engine/jobs/pacing.h"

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

void deployment_retry(struct engine *e, struct job *j, int64_t now, const char *failure) {
    struct record_job r = job_image(j);
    r.awaits_deployment = r.is_reselecting = true;
    r.is_probing = false;
    r.failed_samples++;
    r.cursor_died_at = INT64_MIN;
    r.cursor_seq = 0;
    emit_change(e, j, &r, now, span_str(failure));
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
    r.state = JOB_SAMPLING;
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
    const bool may_probe =
        deployment == DEPLOYMENT_UNKNOWN && log_allows_format(e->log, PROBE_FORMAT);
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
