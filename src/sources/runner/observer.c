/* Reads the broker for the cohorts of a source's jobs (engine/cohorts.h). The cohorts take turns on one thread. */
#include "sources/runner/runner.h"

#include "base/mem.h"
#include "engine/cohorts.h"
#include "net/loop.h"
#include "sources/inspection.h"

#include <stdlib.h>
#include <sys/param.h>

enum { TURN_MS = 50, IDLE_CLOSE_MS = 15000 };

/* The thread owns it during its reading. */
struct observation {
    struct observation *next;
    uint64_t id;
    int64_t sent_at; /* as in struct cohort_view */
    struct inspection inspection;
    bool is_inspected, has_advanced, is_last;
    struct source_cohort cohort;
    struct buf sent_ids; /* spans into `texts` */
    char *texts;
};

struct source_observer {
    struct source_session session; /* first */
    struct runner *runner;
    struct observation *observations, *current;
    int64_t next_at, active_at; /* on the loop's clock */
};

/* -- the thread ---------------------------------------------------------------------------------- */

static bool disconnect(struct source_session *s) {
    source_session_disconnect(s, s->definition->connector->writer_close);
    return true;
}

static bool observe(struct source_session *s) {
    struct observation *v = ((struct source_observer *)s)->current;
    const struct connector *connector = s->definition->connector;
    const char *blind = v->cohort.destination->blind;
    const int64_t progress = v->cohort.progress;
    bool ok = source_session_connect(s, connector->writer_open, connector->writer_close);
    if (ok && !v->is_inspected)
        ok = v->is_inspected = inspection_run(&v->inspection, connector, &s->context, s->handle);
    if (ok && blind[0] != '\0')
        source_cohort_conclude(&v->cohort, EVIDENCE_UNAVAILABLE, "%s", blind);
    else if (ok)
        ok = connector->observe(s->handle, &v->cohort);
    if (!ok) {
        source_cohort_conclude(&v->cohort, EVIDENCE_BEHIND, "the broker cannot be read: %s",
                               s->context.error);
        (void)disconnect(s);
    }
    v->has_advanced = !ok || v->cohort.progress != progress; /* an outage is no stalled consumer */
    return ok;
}

/* -- the loop ------------------------------------------------------------------------------------ */

static struct observation *observation_new(const struct runner *r, uint64_t id) {
    struct cohort_view view = engine_cohort_view(r->service->engine, id);
    struct observation *v = mem_alloc(sizeof *v);
    *v = (struct observation){.id = id,
                              .sent_at = view.sent_at,
                              .is_last = view.is_last,
                              .sent_ids.max = SIZE_MAX,
                              .texts = spans_keep(&view.sent_ids, 1)};
    for (size_t at = 0; at < view.sent_ids.n;) {
        const struct span sent_id = span_str((const char *)view.sent_ids.p + at);
        buf_add(&v->sent_ids, &sent_id, sizeof sent_id);
        at += sent_id.n + 1;
    }
    inspection_init(&v->inspection, r->service->engine, r->definition, &view.targets);
    v->cohort =
        (struct source_cohort){.destination = v->inspection.destinations,
                               .sent_ids = (const void *)v->sent_ids.p,
                               .sent_id_count = v->sent_ids.n / sizeof(struct span),
                               .is_proven = mem_alloc(v->sent_ids.n / sizeof(struct span) + 1),
                               .needs_evidence = view.needs_evidence,
                               .follows_sample = view.follows_sample,
                               .state.max = SIZE_MAX};
    send_targets_release(&view.targets);
    return v;
}

static void observation_remove(struct observation **link) {
    struct observation *v = *link;
    *link = v->next;
    inspection_release(&v->inspection);
    buf_release(&v->cohort.state);
    free(v->cohort.is_proven);
    buf_release(&v->sent_ids);
    free(v->texts);
    free(v);
}

static struct observation *need_observation(struct source_observer *o, uint64_t id) {
    struct observation **link = &o->observations;
    while (*link != NULL && (*link)->id != id)
        link = &(*link)->next;
    if (*link == NULL)
        *link = observation_new(o->runner, id);
    return *link;
}

static void remove_decided(struct source_observer *o) {
    for (struct observation **link = &o->observations; *link != NULL;) {
        if (*link == o->current ||
            engine_cohort_is_undecided(o->runner->service->engine, (*link)->id))
            link = &(*link)->next;
        else
            observation_remove(link);
    }
}

static void report(const struct runner *r, const struct observation *v) {
    const struct source_cohort *c = &v->cohort;
    char reason[SOURCE_TEXT_MAX];
    source_text_copy(c->reason, reason);
    const char *raw_doubt = destination_doubt(c->destination);
    char doubt[SOURCE_TEXT_MAX];
    source_text_copy(raw_doubt != NULL ? raw_doubt : "", doubt);
    const struct wait_query open = {.is_sample = !c->follows_sample,
                                    .is_last = v->is_last,
                                    .is_proven = c->evidence == EVIDENCE_PROVEN,
                                    .retry_ms = c->retry_ms};
    const struct wait_query settled = {.is_sample = open.is_sample,
                                       .is_last = v->is_last,
                                       .is_proven = true,
                                       .retry_ms = c->settled_retry_ms};
    const struct return_time wait = destination_wait(r->definition, c->destination, open);
    const struct cohort_report result = {
        .evidence = c->evidence,
        .reason = span_str(reason),
        .wait_ms = wait.ms,
        .wait_basis = wait.basis,
        .is_settled = c->is_settled,
        .doubt = span_str(doubt),
        .has_advanced = v->has_advanced,
        .depth = c->depth,
        .proven = span_of(c->is_proven, c->evidence == EVIDENCE_BEHIND ? c->sent_id_count : 0),
        .return_ms = destination_wait(r->definition, c->destination, settled).ms};
    engine_cohort_report(r->service->engine, loop_now(r->service->loop), v->id, &result);
}

void source_observer_turn(struct source_observer *o) {
    const struct runner *r = o->runner;
    struct engine *e = r->service->engine;
    const int64_t now = loop_now(r->service->loop);
    const bool has_reading = source_session_reap(&o->session) && o->current != NULL;
    const bool is_due = now >= o->next_at && !r->is_closing;
    if (has_reading && !r->is_closing)
        report(r, o->current);
    if (has_reading)
        o->current = NULL;
    if (is_due && !engine_cohorts_close(e, service_now(r->service), now, r->name)) {
        o->next_at = now + TURN_MS;
        remove_decided(o);
    }
    if (o->session.is_busy)
        return;
    const bool may_read = (has_reading || is_due) && !r->is_paused && !r->is_closing;
    const uint64_t id = may_read ? engine_cohort_next(e, now, r->name) : 0;
    if (id != 0) {
        o->current = need_observation(o, id);
        o->current->cohort.age_ms = MAX(service_now(r->service) - o->current->sent_at, 0);
        o->active_at = now;
        source_session_start(&o->session, observe);
    } else if (o->session.handle != NULL &&
               (r->is_closing || now >= o->active_at + IDLE_CLOSE_MS)) {
        source_session_start(&o->session, disconnect);
    }
}

void source_observer_new(struct runner *runner) {
    struct source_observer *o = mem_alloc(sizeof *o);
    source_session_init(&o->session, runner->service, runner->definition);
    o->runner = runner;
    runner->observer = o;
    runner->sessions[PART_OBSERVER] = &o->session;
}

void source_observer_free(struct source_observer *o) {
    source_session_join(&o->session);
    (void)disconnect(&o->session);
    while (o->observations != NULL)
        observation_remove(&o->observations);
    free(o);
}
