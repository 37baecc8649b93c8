/* Expires old evidence, and describes the incident for the queue's `slowdown`. */
#include "protection/protection_internal.h"

enum { ENDING_MS = 5000 }; /* of successes alone, after which an outage is no longer reported */

/* Returns true if the scope remains slowed. */
static bool review_scope(struct failure_scope *s, int64_t now) {
    if (is_slowed(s) && now - s->streak.last_at >= STREAK_KEPT_MS)
        gate_change(&s->streak.gate, GATE_FLOWING, s->streak.gate.generation);
    return is_slowed(s);
}

static bool review_scopes(struct scopes *all, int64_t now) {
    bool has_slowed = false;
    for (struct failure_scope *s = TAILQ_FIRST(&all->in_order); s; s = TAILQ_NEXT(s, in_order))
        has_slowed |= review_scope(s, now);
    return has_slowed;
}

bool protection_review(struct protection *p, int64_t now, uint64_t suspended, uint64_t by_key) {
    p->credit = 0;
    if (suspended == 0 && p->probes.probes_out == 0)
        gate_change(&p->probes, GATE_FLOWING, now);
    /* Blocked keys supply no new messages, and so no share. */
    const int64_t since = p->outage_since != 0 ? p->outage_since : p->queue.streak.since;
    const bool is_ending = p->queue.proven_at > p->failed_at + ENDING_MS;
    const bool is_reported =
        suspended - by_key >= SEVERAL_MESSAGES && !is_ending && now - since >= SLOWED_AFTER_MS;
    p->suspension_since = is_reported ? since : 0;
    if (p->has_slowed && now - p->reviewed_at >= PROBE_INTERVAL_MAX_MS) {
        p->reviewed_at = now;
        p->has_slowed = review_scope(&p->queue, now);
        p->has_slowed |= review_scopes(&p->workers, now);
        p->has_slowed |= review_scopes(&p->hosts, now);
        p->has_slowed |= review_scopes(&p->keys, now);
        p->has_slowed |= review_scopes(&p->tasks, now);
    }
    return p->has_slowed || suspended > 0;
}

static struct slowdown describe(enum slowdown_kind kind, const struct failure_scope *s) {
    return (struct slowdown){.kind = kind,
                             .count = 1,
                             .since = s->streak.since,
                             .name = scope_text_span(&s->name),
                             .address = scope_text_span(&s->address),
                             .port = s->port,
                             .error = scope_text_span(&s->error)};
}

/* Describes the one that has been failing for longest, and of the processes that have inherited its state the latest. */
static struct slowdown describe_slowed(enum slowdown_kind kind, const struct scopes *all) {
    struct slowdown out = {0};
    for (const struct failure_scope *s = TAILQ_FIRST(&all->in_order); s;
         s = TAILQ_NEXT(s, in_order)) {
        if (!is_slowed(s))
            continue;
        const uint32_t count = out.count + 1;
        if (count == 1 || s->streak.since <= out.since)
            out = describe(kind, s);
        out.count = count;
    }
    return out;
}

struct slowdown protection_slowdown(const struct protection *p) {
    if (!p->has_slowed && p->suspension_since == 0)
        return (struct slowdown){0};
    struct slowdown out = describe_slowed(SLOWDOWN_WORKER, &p->workers);
    if (is_slowed(&p->queue) && out.count > 1)
        return describe(SLOWDOWN_OUTAGE, &p->queue);
    out.is_only_worker = out.count == 1 && is_slowed(&p->queue);
    if (out.count == 0 && !is_slowed(&p->queue))
        out = describe_slowed(SLOWDOWN_KEY, &p->keys);
    if (out.count == 0 && !is_slowed(&p->queue) && p->suspension_since == 0) {
        out = describe_slowed(SLOWDOWN_KEY, &p->tasks);
        out.is_task = out.count > 0;
    }
    if (out.count > 0 || p->suspension_since == 0)
        return out;
    out = describe(SLOWDOWN_OUTAGE, &p->queue);
    out.since = p->suspension_since;
    out.is_suspension = true;
    return out;
}
