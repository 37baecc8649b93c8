#include "doctor/live/queue.h"

#include "diagnosis/differences/differences.h"
#include "doctor/live/attempts.h"
#include "doctor/live/clock.h"
#include "doctor/live/error_queues.h"
#include "doctor/live/masks.h"
#include "doctor/live/samples.h"
#include "doctor/live/settings.h"
#include "doctor/live/sources.h"
#include "engine/group_list.h"
#include "engine/letters.h"
#include "engine/queues.h"
#include "engine/sources.h"
#include "engine/topology.h"
#include "model/policy/push_policy.h"

#include <assert.h>

/* Its dead letters that were sent again as often as it allows. Those were redriven here, or came
 * from elsewhere: else there is nothing to look for. */
static void count_at_limit(struct doctor_round *d, const struct queue_view *q, struct span name,
                           struct doctor_state *s) {
    unsigned limit = q->policy->redrive_limit;
    if (limit == 0 || q->dead_letters == q->moved_letters || q->redriven + q->ledger.moved_in == 0)
        return;
    char text[32];
    struct buf words = {.p = (uint8_t *)text, .cap = sizeof text, .max = sizeof text};
    buf_printf(&words, "redrives:>=%u", limit);
    struct filter_error error;
    struct filter *filter = filter_parse(buf_span(&words), FILTER_LETTERS, d->now, &error);
    assert(filter != NULL);
    const struct letter_query query = {.filter = filter, .queue = name, .limit = LIMIT_BATCH};
    uint64_t ids[LIMIT_BATCH];
    struct letter_page page;
    engine_letters(d->engine, d->now, &query, ids, &page);
    s->at_limit = page.n;
    s->at_limit_is_all = page.is_last;
    filter_free(filter);
}

struct group_walk {
    struct doctor_letters *letters;
    int64_t now;
};

static void add_group(void *ctx, const struct group_view *g) {
    const struct group_walk *walk = ctx;
    const struct doctor_group group = {
        .state = g->state,
        .reason = g->reason,
        .has_error_class = g->error_class.n > 0,
        .letters = g->count,
        .first_seen = g->first_seen,
        .state_at = g->state_at > g->regressed_at ? g->state_at : g->regressed_at,
    };
    doctor_add_group(walk->letters, &group, walk->now);
    for (size_t i = 0; i < g->version_count; i++)
        doctor_add_version(walk->letters, g->versions[i].name, g->versions[i].count);
}

static void add_groups(struct doctor_round *d, struct span name, struct doctor_letters *letters) {
    struct group_walk walk = {.letters = letters, .now = d->now};
    const struct group_query query = {.queue = name, .order = GROUPS_BY_COUNT, .limit = SIZE_MAX};
    uint64_t total;
    const struct group_visitor visitor = {.visit = add_group, .ctx = &walk, .is_brief = true};
    engine_groups_visit(d->engine, d->now, &query, visitor, &total);
}

static enum doctor_target look_at_target(struct doctor_round *d, const struct patient *p) {
    struct queue_view target;
    if (p->target.n == 0)
        return TARGET_FINE;
    if (engine_queue_brief(d->engine, kept(&p->target), &target) != OK)
        return TARGET_MISSING;
    if (!policy_admits(target.texts, kept(&p->name)))
        return TARGET_REFUSES;
    if (target.texts->target.n > 0)
        return TARGET_MOVES_ON;
    return target.paused_at != 0 ? TARGET_PAUSED : TARGET_FINE;
}

static bool is_unbound(const struct engine *e, const struct dead_topic *topic) {
    struct exchange_view x;
    return topic->is_own &&
           (engine_exchange(e, topic->name, &x) != OK || (x.bindings == 0 && !x.has_alternate));
}

static int64_t later(int64_t a, int64_t b) {
    return a > b ? a : b;
}

/* When something last happened in it, as far as the view tells. */
static int64_t newest_of(const struct queue_view *q) {
    int64_t at = later(later(q->created_at, q->claimed_at), later(q->paused_at, q->breaker_at));
    return later(at, later(q->oldest_ready_at, q->oldest_death_at));
}

/* Far fewer than if the slowest 1% of attempts lost their leases. */
static bool are_redeliveries_rare(const struct queue_view *q) {
    return q->tally != NULL &&
           q->tally->redeliveries + q->dead_by[REASON_LEASE_EXPIRED] <= q->tally->claims / 200;
}

static void look_at_declaration(struct doctor_round *d, const struct queue_view *q,
                                struct span name, struct doctor_state *s) {
    struct queue_amqp_view amqp;
    if (engine_queue_amqp(d->engine, name, &amqp) != OK)
        return;
    s->may_reject = amqp.is_declared || q->deaths_by[REASON_REJECTED] > 0;
    s->has_old_dramatiq_hook = q->has_old_dramatiq_hook;
    s->is_temporary = amqp.exclusive || amqp.auto_delete;
    s->holds_replies = s->is_temporary && amqp.effective.expires_ms > 0;
}

static void set_throttle(struct doctor_state *s, const struct throttle_view *t) {
    s->throttled_until = t->until;
    s->throttled_since = t->since;
    s->is_throttled_by_proxy = span_equal_str(t->cause, "Proxy");
}

struct success_versions {
    uint64_t counts, first;
    bool has_others;
};

static void note_version(void *ctx, struct worker_successes s) {
    struct success_versions *v = ctx;
    if (v->counts++ == 0)
        v->first = s.version;
    v->has_others |= s.version != v->first;
}

/* The only version that succeeds has all the dead letters too, which says nothing against it. */
static void compare_versions(struct doctor_round *d, struct span queue, struct doctor_letters *l) {
    struct success_versions v = {0};
    if (l->version_count > 0)
        success_tally_each(&d->service->workers.successes, queue, 0, d->now, note_version, &v);
    for (size_t i = 0; i < l->version_count; i++) {
        const struct span name = span_of(l->versions[i].name, l->versions[i].name_bytes);
        l->versions[i].has_all_successes =
            v.counts > 0 && !v.has_others && v.first == differences_hash_name(name);
    }
}

static void check_source(struct doctor_round *d, struct span name, const struct queue_view *q) {
    struct source_status source;
    if (!sources_status(d->service->sources, name, &source))
        return;
    source_findings(&source, d->found, d->ctx);
    uint64_t parked = q->count[STATE_PARKED];
    source_backlog_finding(&source, parked,
                           parked + q->count[STATE_PENDING] + q->count[STATE_PROCESSING], d->found,
                           d->ctx);
}

static enum doctor_use use_of(struct doctor_round *d, const struct queue_view *q, struct span name,
                              struct role_verdict role) {
    struct source_view collector;
    if (q->ready == 0 && q->claimed_at == 0 && engine_source(d->engine, name, &collector) &&
        json_count(json_get(collector.definition, "live")) == 0)
        return USE_LETTERS;
    if (role_needs_workers(role))
        return q->ready > 0 && q->ledger.succeeded + q->failures == 0 &&
                       round_keeps_failures(d, name)
                   ? USE_LETTERS
                   : USE_WORK;
    return role.role == QUEUE_ROLE_DELAY          ? USE_DELAY
           : role.role == QUEUE_ROLE_DEAD_LETTERS ? USE_LETTERS
                                                  : USE_UNREAD;
}

void round_check_patient(struct doctor_round *d, const struct patient *p) {
    struct queue_view q;
    struct doctor_state s = {.now = d->now};
    struct span name = kept(&p->name);
    if (engine_queue(d->engine, name, &q) != OK)
        return;
    bool has_letters = q.dead_letters > q.moved_letters;
    count_at_limit(d, &q, name, &s);
    if (has_letters) {
        add_groups(d, name, &s.letters);
        compare_versions(d, name, &s.letters);
        if (round_look_at_keys(d, name))
            s.keys = &d->keys;
    }
    if (p->redrive != NULL)
        s.redrive = (struct doctor_redrive){.number = p->redrive->number,
                                            .is_missing = p->redrive->is_missing,
                                            .to = kept(&p->redrive->to)};
    enum doctor_target target = look_at_target(d, p);
    look_at_declaration(d, &q, name, &s);
    const struct role_verdict role = engine_queue_role(d->engine, name);
    s.use = use_of(d, &q, name, role);

    /* What the view borrows holds until the next call: so this comes last. */
    enum err e = engine_queue(d->engine, name, &q);
    assert(e == OK);
    s.ready = q.ready;
    s.asked_at = later(q.claimed_at, later(d->started_at, q.created_at));
    s.is_asked = q.waiting > 0 || q.count[STATE_PROCESSING] > 0; /* or asks when it is done */
    s.is_paused = q.paused_at != 0;
    s.is_endpoint_gone = span_equal_str(q.pause_reason, PUSH_GONE_REASON);
    set_throttle(&s, &q.throttle);
    s.slowdown = q.slowdown;
    s.is_dead_topic_unbound = is_unbound(d->engine, &q.effective->dead_topic);
    s.expired = q.dead_by[REASON_EXPIRED];
    s.soonest_expiry = clock_soonest_expiry(d->engine, &q);
    s.durations = q.durations;
    s.are_redeliveries_rare = are_redeliveries_rare(&q);
    s.newest_at = newest_of(&q);
    const struct policy_sources sources = {q.policy, q.texts, q.effective, q.protocols};
    struct policy_texts texts = *q.texts;
    struct buf alerts = {.max = SIZE_MAX};
    d->add_alerts(d->service->alerts, &q, &alerts);
    texts.alerts = buf_span(&alerts);
    const struct doctor_queue facts = {.name = q.name,
                                       .policy = q.policy,
                                       .texts = &texts,
                                       .sources = &sources,
                                       .target = target,
                                       .sharer = kept(&p->sharer),
                                       .sharer_owner = kept(&p->sharer_owner),
                                       .state = &s};
    doctor_check_queue(&facts, d->found, d->ctx);
    round_check_settings(d, &facts);
    buf_release(&alerts);
    if (s.use == USE_WORK && q.protocols.n == 0) /* other protocols have their own setting */
        round_check_unordered_keys(d, name);
    round_check_parked_messages(d, name, role);
    round_check_error_queue(d, name);
    attempt_findings(d->engine, s.now, name, d->found, d->ctx);
    mask_findings(d->engine, name, &d->mask_bytes, d->found, d->ctx);
    check_source(d, name, &q);
}
