#include "engine/inspect/objective_facts.h"

#include "engine/inspect/routing/role.h"
#include "engine/store/source_records.h"
#include "model/policy/alert.h"

#include <sys/param.h>

bool queue_only_collects(const struct engine *e, const struct queue *q) {
    const struct source_entry *source = source_definition(e, queue_name(q));
    return source != NULL && json_get(source->definition, "live") == NULL;
}

struct objectives queue_objectives(const struct engine *e, const struct queue *q) {
    if (q->deleted_at != 0)
        return (struct objectives){0};
    struct objectives o = q->effective.objectives;
    /* Messages are meant to stay in a dead-letter queue, a delay queue or an archive. */
    if (o.inherited & (OBJECTIVE_FINISH | OBJECTIVE_SUCCESS) &&
        queue_role_of(&e->st, q).role != QUEUE_ROLE_WORK) {
        o.finish_ms = o.inherited & OBJECTIVE_FINISH ? 0 : o.finish_ms;
        o.success_ms = o.inherited & OBJECTIVE_SUCCESS ? 0 : o.success_ms;
    }
    /* These two are meant to be silent. */
    if (o.inherited & OBJECTIVE_SUCCESS &&
        (queue_only_collects(e, q) || span_equal_str(queue_name(q), ALERTS_QUEUE)))
        o.success_ms = 0;
    return o;
}

/* Resolved letters lower a share's excess, but the queue fails for as long as a dying incident is open. */
struct death_excess queue_excess(const struct queue *q, int64_t now) {
    const struct incident_state *incidents = &q->objective_state.incidents;
    const struct death_limit limit =
        death_limit_of(&q->effective.objectives, incidents->lacks_successes);
    if (!limit.is_set)
        return (struct death_excess){0};
    struct death_excess open = incidents_as_excess(incidents, limit);
    if (!death_limit_is_share(limit))
        return open;
    struct death_excess running = q->objective_state.excess;
    excess_advance(&running, limit.allowed, q->retrying, now);
    running.amount = MAX(running.amount, 0);
    if (running.failing_since != 0 || open.failing_since == 0)
        return running;
    open.amount = running.amount;
    return open;
}

/* After a failed redrive, several incidents may count the same letter. */
static int64_t unresolved_max(const struct engine *e, const struct queue *q) {
    const struct incident_state *s = &q->objective_state.incidents;
    uint64_t count = queue_letter_count(&e->st, q) + q->resent;
    for (uint32_t i = 0; i < s->open_count; i++)
        count += s->open[i].harm.lost;
    for (uint32_t i = 0; i < s->resent_count; i++)
        count += s->resent[i].count;
    return (int64_t)MAX(count, 1);
}

struct drop_facts queue_drop_facts(const struct queue *q, int64_t finish_ms) {
    return drop_facts_of(&q->objective_state.drops, queue_drop_counts(q), finish_ms);
}

static struct unattended_facts unattended_facts_of(const struct incident_state *s) {
    struct unattended_facts f = {0};
    uint64_t largest = 0;
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (x->kind != INCIDENT_UNATTENDED || x->letters == 0)
            continue;
        f.since = f.letters == 0 ? x->opened_at : f.since;
        f.letters += x->letters;
        f.cause = x->letters > largest ? x->harm.error.cause : f.cause;
        largest = MAX(largest, x->letters);
    }
    return f;
}

struct objective_facts objective_facts_of(const struct engine *e, const struct queue *q,
                                          int64_t now) {
    const struct incident_state *incidents = &q->objective_state.incidents;
    struct objective_facts f = {.declared = queue_objectives(e, q),
                                .unattended = unattended_facts_of(incidents)};
    if (f.declared.finish_ms != 0) {
        const struct late_retries *retries = &q->objective_state.late_retries;
        struct oldest_due oldest = queue_oldest_due(&e->st, q);
        if (retries->has_excused && oldest.at[DUE_RETRYING] != 0)
            oldest.at[DUE_RETRYING] = retries->oldest_unmuted_at;
        f.is_postponed = retries->newest.is_postponed;
        f.age_ms = oldest_due_age_ms(&oldest, now);
        f.stage = oldest_due_stage(&oldest, now);
        f.late_since =
            finish_late_since(f.declared.finish_ms, f.age_ms, q->objective_state.late_since, now);
        f.drops = queue_drop_facts(q, f.declared.finish_ms);
    }
    if (objectives_limit_deaths(&f.declared)) {
        f.limit = death_limit_of(&f.declared, incidents->lacks_successes);
        f.excess = queue_excess(q, now);
        if (f.limit.allowed == 0 && incidents->open_count > 1)
            f.excess.amount = MIN(f.excess.amount, unresolved_max(e, q) * EXCESS_PER_LETTER);
    }
    if (f.declared.success_ms != 0 && incidents->silent_from != 0) {
        const struct objective_incident *silent =
            incidents_find_active(incidents, INCIDENT_SILENT, (struct error_id){0});
        f.silent_ms = MAX(now - MAX(incidents->silent_from, incidents->succeeded_at), 0);
        if (silent != NULL && f.silent_ms >= f.declared.success_ms)
            f.silent_since = silent->opened_at;
    }
    return f;
}
