#include "engine/inspect/causes/failing.h"

#include "engine/inspect/causes/group_search.h"
#include "engine/inspect/causes/retry_views.h"
#include "engine/inspect/causes/steady_deaths.h"
#include "engine/inspect/objective_facts.h"
#include "engine/letters.h"
#include "model/content/placeholder.h"
#include "protection/breaker.h"

#include <sys/param.h>

enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS, MUTED_PER_OTHER = 10 };

/* It has a primary group, a retry cause, or both. */
struct cause {
    uint64_t key;
    const struct group *group;
    const struct retry_cause *retries;
    bool owns_letters; /* the letters of the group have failed in this queue */
    bool is_muted;
    struct cause_counts counts;
};

uint64_t group_count_in_window(const struct record_group *r, int64_t now) {
    uint64_t sum = 0;
    const int64_t first = MAX(0, (now - HEALTH_WINDOW_MS) / MINUTE_MS + 1);
    for (int64_t at = MAX(first, r->minute_at - GROUP_MINUTES + 1);
         at <= MIN(now / MINUTE_MS, r->minute_at); at++)
        sum += r->minutes[at % GROUP_MINUTES];
    return sum;
}

/* A group counts its last hour by minutes, and its last day by hours. */
static uint64_t deaths_since(const struct record_group *r, int64_t since) {
    uint64_t sum = 0;
    if (r->minute_at - since / MINUTE_MS < GROUP_MINUTES) {
        for (int64_t at = since / MINUTE_MS; at <= r->minute_at; at++)
            sum += r->minutes[at % GROUP_MINUTES];
        return sum;
    }
    for (int64_t at = MAX(since / HOUR_MS, r->hour_at - GROUP_HOURS + 1); at <= r->hour_at; at++)
        sum += r->hours[at % GROUP_HOURS];
    return sum;
}

/* An acknowledged failure becomes a death some time after its cause has counted it: `earlier_ms`. */
static uint64_t deaths_in_excess(const struct death_excess *excess, const struct record_group *r,
                                 int64_t earlier_ms) {
    return excess->failing_since != 0 ? deaths_since(r, MAX(excess->began_at - earlier_ms, 0)) : 0;
}

/* Only a cause that a recent death has is involved, although older ones may have the same error. */
static bool is_dying(const struct queue *q, struct error_id error, const struct record_group *r) {
    const struct objective_incident *incident =
        incidents_find_active(&q->objective_state.incidents, INCIDENT_DYING, error);
    return incident != NULL && r->last_seen >= incident->harm.first_at - MINUTE_MS;
}

/* The window of the causes ends with the queue's last failure or successful retry, because a verdict can outlast that. */
static int64_t window_end(const struct queue *q, int64_t now) {
    const struct health_evidence *ev = q->guard != NULL ? &q->guard->health : NULL;
    const int64_t last =
        ev != NULL ? MAX(MAX(ev->failed_at, ev->died_at), ev->retry_succeeded_at) : 0;
    return last != 0 ? MIN(last, now) : now;
}

static struct cause cause_of(const struct engine *e, const struct queue *q, uint64_t key,
                             int64_t now) {
    const int64_t end = window_end(q, now);
    const struct death_excess excess = queue_excess(q, now);
    struct cause c = {.key = key,
                      .group = cause_primary(&e->st, key),
                      .retries = retry_cause_by_key(&e->st, key)};
    if (c.group != NULL &&
        span_equal(group_owner(&e->st, c.group), span_of(q->name, q->name_bytes))) {
        c.owns_letters = true;
        c.counts.died = group_count_in_window(&c.group->image, end);
        c.counts.died_in_excess = deaths_in_excess(&excess, &c.group->image, 0);
        c.counts.is_dying = excess.failing_since != 0 && !cause_is_empty(&e->st, key) &&
                            is_dying(q, group_error(&e->st, c.group), &c.group->image);
        c.counts.allows_no_deaths = q->effective.objectives.dead_share == 0;
        c.is_muted = c.group->image.rules.is_muted;
    }
    if (c.retries != NULL && c.retries->queue == q->place) {
        if (c.retries->has_acked_failures && q->guard != NULL &&
            q->guard->lost_at >= excess.began_at) {
            c.counts.died_in_excess += deaths_in_excess(&excess, &c.retries->image, MINUTE_MS);
            c.counts.is_dying |=
                is_dying(q, (struct error_id){key, ERROR_UNKNOWN.title_hash}, &c.retries->image);
        }
        c.counts.retrying = c.retries->count;
        c.counts.failures = group_count_in_window(&c.retries->image, end);
        c.counts.recoveries = window_sum(&c.retries->recoveries, end, HEALTH_WINDOW_MS).events;
        c.is_muted = retrying_rules(e, c.retries)->is_muted;
    }
    return c;
}

static void each_cause(const struct engine *e, const struct queue *q, int64_t now,
                       void (*f)(void *ctx, const struct cause *c), void *ctx) {
    const struct engine_state *st = &e->st;
    for (const struct retry_cause *r = NULL; (r = retry_cause_next(st, q, r));) {
        const struct cause c = cause_of(e, q, r->image.key, now);
        f(ctx, &c);
    }
    for (const struct group *g = NULL; (g = group_next_in(st, q, g));) {
        if (g != cause_next_in(st, g->image.key, q, NULL) || retry_cause_by_key(st, g->image.key))
            continue;
        const struct cause c = cause_of(e, q, g->image.key, now);
        f(ctx, &c);
    }
}

/* -- the queue --------------------------------------------------------------------------------- */

int64_t circuit_open_since(const struct queue *q) {
    const struct breaker *b = q->guard != NULL ? q->guard->breaker : NULL;
    return b != NULL && b->gate.state != GATE_FLOWING ? b->gate.since : q->breaker_at;
}

/* NULL unless the message is pending or in processing in the queue. */
static const struct slot *find_unfinished(const struct engine *e, const struct queue *q,
                                          uint64_t id) {
    const uint32_t i = id != 0 ? slot_find(&e->st, id) : 0;
    const struct slot *s = i != 0 ? slot_at(&e->st, i) : NULL;
    return s != NULL && s->queue == q->place &&
                   (s->state == STATE_PENDING || s->state == STATE_PROCESSING)
               ? s
               : NULL;
}

static int64_t blocked_since(const struct engine *e, const struct queue *q, uint64_t id) {
    const struct slot *s = find_unfinished(e, q, id);
    const bool blocks = s != NULL && !s->is_resent && slot_blocks_key(&e->st, s);
    return blocks ? slot_extra(&e->st, s)->first_failed_at : 0;
}

/* Takes constant time, and so assumes that a queue with failures still has their letters. */
static struct health_facts quick_facts_of(const struct engine *e, const struct queue *q,
                                          int64_t now, const struct queue_failures *failures) {
    static const struct health_evidence none;
    const struct health_evidence *ev = q->guard != NULL ? &q->guard->health : &none;
    return (struct health_facts){
        .now = now,
        .evidence = ev,
        .objectives = objective_facts_of(e, q, now),
        .breaker_since = q->breaker != BREAKER_CLOSED ? circuit_open_since(q) : 0,
        .retrying = q->retrying,
        .unrecovered = failures->unrecovered,
        .has_letters = ev->streak.since != 0 || evidence_shows_harm(ev, now) ||
                       evidence_ends_in_death(ev, now),
        .is_muted = failures->is_muted,
        .is_loop_alive = find_unfinished(e, q, ev->loop.id) != NULL,
        .blocked_since = blocked_since(e, q, ev->blocker_id),
        .ready = q->ready};
}

struct health_facts failure_facts_of(const struct engine *e, const struct queue *q, int64_t now,
                                     const struct queue_failures *failures) {
    struct health_facts facts = quick_facts_of(e, q, now, failures);
    /* No operator can remove a failure that left no letter. */
    const bool has_loss = q->guard != NULL && q->guard->lost_at != 0 &&
                          facts.evidence->died_at - q->guard->lost_at < HEALTH_WINDOW_MS;
    facts.has_letters =
        facts.has_letters && (has_loss || queue_letter_count(&e->st, q) + q->resent > 0);
    return facts;
}

struct cause_sums {
    struct queue_failures *failures;
    uint64_t sorted;       /* retrying messages with a cause */
    uint64_t muted, other; /* weights */
    uint64_t muted_without_error;
};

static void add_counts(void *ctx, const struct cause *c) {
    struct cause_sums *sums = ctx;
    const struct record_group *image = c->group != NULL ? &c->group->image : &c->retries->image;
    const uint64_t weight = cause_weight(c->counts, HEALTH_RULE_SUSPECT);
    *(c->is_muted ? &sums->muted : &sums->other) += weight;
    if (c->is_muted && error_is_placeholder(image->error_class, image->title, (struct span){0}))
        sums->muted_without_error += weight;
    sums->sorted += c->counts.retrying;
    sums->failures->unrecovered += c->is_muted ? 0 : cause_unrecovered(c->counts);
}

static void find_top(void *ctx, const struct cause *c) {
    struct queue_failures *f = ctx;
    const uint64_t weight = c->is_muted ? 0 : cause_weight(c->counts, f->rule);
    f->top_weight = MAX(f->top_weight, weight);
    /* An excess includes errors that have stopped, and these do not lead. */
    const uint64_t rank =
        weight +
        (weight > 0 && c->counts.is_dying && f->rule == HEALTH_RULE_DEAD_SHARE ? UINT32_MAX : 0);
    if (rank > f->top_rank) {
        f->top_rank = rank;
        f->top_cause = c->key;
    }
}

static bool blames_one(enum health_rule rule) {
    return rule == HEALTH_RULE_SUSPECT || rule == HEALTH_RULE_LOOP;
}

static uint64_t own_cause_of(const struct engine *e, const struct queue *q, const struct health *h,
                             int64_t now) {
    const struct slot *s = find_unfinished(e, q, h->message_id);
    const struct retry_cause *own = s != NULL ? slot_retry_cause(&e->st, s) : NULL;
    const struct cause c = cause_of(e, q, own != NULL ? own->image.key : h->suspect_cause, now);
    return (c.retries != NULL || c.owns_letters) && !c.is_muted ? c.key : 0;
}

static void judge(const struct engine *e, const struct queue *q, int64_t now,
                  struct queue_failures *f) {
    /* The caller's check did not count the letters. */
    const struct health_facts with_letters = failure_facts_of(e, q, now, f);
    if (!health_may_fail(&with_letters))
        return;
    struct cause_sums sums = {.failures = f};
    each_cause(e, q, now, add_counts, &sums);
    f->unrecovered += q->retrying - MIN(sums.sorted, q->retrying); /* as after a new mask */
    const struct health_facts facts = failure_facts_of(e, q, now, f);
    const struct health h = health_judge(&facts);
    /* A cause without an error collects every later one too, so its mute does not cover a total outage. */
    if ((h.rule == HEALTH_RULE_NO_SUCCESS || h.rule == HEALTH_RULE_BREAKER) &&
        h.messages >= HEALTH_MANY)
        sums.other += sums.muted_without_error;
    f->is_muted = sums.muted > MUTED_PER_OTHER * sums.other && sums.other < HEALTH_MANY;
    f->rule = h.failure_rule;
    f->since = h.failing_since;
    each_cause(e, q, now, find_top, f);
    f->own_cause = own_cause_of(e, q, &h, now);
    if (f->own_cause != 0 && blames_one(f->rule))
        f->top_cause = f->own_cause;
}

struct queue_failures queue_failures_of(const struct engine *e, const struct queue *q,
                                        int64_t now) {
    struct queue_failures f = {0};
    const struct health_facts facts = quick_facts_of(e, q, now, &f);
    if (!health_may_fail(&facts))
        return f;
    /* A list asks once for each cause. */
    f = (struct queue_failures){
        .at = now, .log_end = log_end(e->log), .unsorted = e->st.retries.unsorted};
    struct queue_failures *cached = q->guard != NULL ? &q->guard->failures : &f;
    if (cached == &f || cached->at != f.at || cached->log_end != f.log_end ||
        cached->unsorted != f.unsorted) {
        judge(e, q, now, &f);
        *cached = f;
    }
    return *cached;
}

/* -- its causes -------------------------------------------------------------------------------- */

static bool may_have_steady_deaths(const struct queue *q, int64_t now) {
    return q->guard != NULL &&
           !objective_replaces_rules(&q->effective.objectives, OBJECTIVE_DEAD_SHARE) &&
           now - q->guard->health.died_at < STEADY_SILENCE_MAX_MS;
}

static struct cause_health judge_involvement(const struct cause *c, const struct queue_failures *f,
                                             int64_t now) {
    const bool is_bystander = f->own_cause != 0 && blames_one(f->rule);
    if (f->rule == HEALTH_RULE_NONE ||
        (c->key != f->own_cause &&
         (is_bystander || !cause_is_significant(c->counts, f->rule, f->top_weight))))
        return (struct cause_health){0};
    const int64_t own = c->retries != NULL ? c->retries->active_since : c->group->image.first_seen;
    const int64_t since = MAX(own, f->since);
    return (struct cause_health){.is_involved = true,
                                 .failing_since = now - since >= HEALTH_HOLD_MS ? since : 0};
}

static struct cause_health judge_cause(const struct queue *q, const struct cause *c,
                                       const struct queue_failures *f, int64_t now) {
    struct cause_health h = judge_involvement(c, f, now);
    if (!c->owns_letters || !may_have_steady_deaths(q, now) ||
        !reason_is_limit_of(q, c->group->image.reason))
        return h;
    const struct steady_deaths deaths = steady_deaths_of(&c->group->image, now);
    h.is_steady = deaths.is_steady;
    if (h.failing_since == 0)
        h.failing_since = deaths.failing_since;
    return h;
}

struct cause_health cause_health_of(const struct engine *e, const struct queue *q, uint64_t key,
                                    int64_t now) {
    const struct queue_failures f = queue_failures_of(e, q, now);
    if (f.rule == HEALTH_RULE_NONE && !may_have_steady_deaths(q, now))
        return (struct cause_health){0};
    const struct cause c = cause_of(e, q, key, now);
    return judge_cause(q, &c, &f, now);
}

struct failing_count {
    const struct queue *queue;
    int64_t now;
    struct queue_failures failures;
    uint64_t count;
};

static void count_failing(void *ctx, const struct cause *c) {
    struct failing_count *f = ctx;
    f->count += !c->is_muted && judge_cause(f->queue, c, &f->failures, f->now).failing_since != 0;
}

uint64_t engine_failing_causes(const struct engine *e, int64_t now, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (q == NULL)
        return 0;
    struct failing_count f = {.queue = q, .now = now, .failures = queue_failures_of(e, q, now)};
    if (f.failures.rule != HEALTH_RULE_NONE || may_have_steady_deaths(q, now))
        each_cause(e, q, now, count_failing, &f);
    return f.count;
}
