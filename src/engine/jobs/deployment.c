/* Redrives that wait for a deployment (docs/decisions/0131-redrive-when-deployed.md). The engine keeps whether a job
 * waits; service/deployments.h knows the workers and decides. */
#include "engine/jobs/jobs.h"

enum { DETAIL_BYTES_MAX = 256, NS_PER_MS = 1000000 };

bool job_needs_deployment(const struct record_job *r) {
    return r->when_deployed && (r->state == JOB_SAMPLING || r->state == JOB_RUNNING) &&
           !r->selecting && r->counts.remaining > 0;
}

const char *deployment_refusal(const struct selection *sel, const struct record_group *g,
                               const struct letter *l) {
    const struct record_job *r = sel->job;
    if (sel->route.is_outbound)
        return "these letters go back to a broker, whose consumers' versions are unknown";
    if (r->home || (!r->to && g->source.n > 0 && !span_equal(g->source, r->queue_name)))
        return "these letters go back to other queues: redrive the queue in which they failed";
    if (l->version >= g->version_count && g->version_count < GROUP_VERSIONS_STORED)
        return "the worker version of some of these letters is unknown: workers must send "
               "worker_version with their claims, and the filter version:VERSION selects the "
               "letters that have one";
    for (unsigned i = 0; l->version < g->version_count && i < r->version_count; i++)
        if (span_equal(r->versions[i].name, g->versions[l->version].name))
            return NULL;
    return "these letters or their causes have more worker versions than Nixie keeps track of";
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

void engine_deployment_report(struct engine *e, int64_t now, uint32_t number, bool is_deployed,
                              struct span detail) {
    struct job *j = job_by_number(&e->st, number);
    if (!j || !job_needs_deployment(&j->image))
        return;
    detail = span_cut_utf8(detail, DETAIL_BYTES_MAX);
    if (!is_deployed)
        text_replace(&j->sending.waiting_for, detail);
    if (j->image.awaits_deployment != is_deployed)
        return;
    struct record_job r = job_image(j);
    r.awaits_deployment = !is_deployed;
    r.changed_at = now;
    buf_clear(&e->result);
    buf_add_str(&e->result, is_deployed ? "deployed: " : "waiting again: ");
    buf_add_span(&e->result, detail);
    struct audit_entry entry =
        job_entry(&r, now, AUDIT_JOB_CHANGED, &(struct act){.actor = r.actor});
    entry.result = buf_span(&e->result);
    entry.related = buf_span(&j->related);
    if (!log_has_room(e->log, LOG_USE_SETTLE, job_bytes(&r) + audit_bytes(&entry)))
        return;
    emit_job(e, &r, &entry);
    j->due_ns = now * NS_PER_MS; /* the wait earns no burst */
    if (is_deployed)
        text_replace(&j->sending.waiting_for, span_of(NULL, 0));
}
