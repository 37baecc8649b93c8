/* GET /doctor: the findings of doctor/doctor.h over a page of queues, some queues a turn. */
#include "api/access.h"
#include "api/admin/attempt_findings.h"
#include "api/admin/backup_status.h"
#include "api/admin/clock.h"
#include "api/admin/cluster_findings.h"
#include "api/admin/compaction_findings.h"
#include "api/admin/credential_report.h"
#include "api/admin/server_findings.h"
#include "api/admin/source_findings.h"
#include "api/admin/token_expiry.h"
#include "api/parameters.h"
#include "api/view.h"
#include "api/work.h"
#include "base/kept.h"

#include "alerts/alerts.h"
#include "api/admin/error_reports.h"
#include "api/admin/mask_findings.h"
#include "api/admin/scrub_report.h"
#include "base/clock.h"
#include "base/mem.h"
#include "diagnosis/differences/differences.h"
#include "doctor/doctor.h"
#include "doctor/ignored.h"
#include "doctor/no_effect.h"
#include "doctor/parked.h"
#include "doctor/resources.h"
#include "engine/masking.h"
#include "engine/prefetch.h"
#include "engine/sources.h"
#include "engine/topology.h"
#include "model/metadata/told.h"
#include "model/policy/push_policy.h"
#include "model/scope.h"
#include "service/cluster.h"
#include "service/identity.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
    QUEUES_MOST = 100,   /* in one reply */
    SHARERS_LOOKS = 500, /* queues looked at in a step for those that share a target */
    /* Payloads come along when the key of a letter is read: when one reply has read so many bytes, it
     * looks at no further keys. */
    KEYS_READ_MAX = 8 * 1024 * 1024
};

struct patient {
    struct kept name, target, owner;
    struct kept sharer, sharer_owner; /* of the same target */
    struct redrive *redrive;          /* out of it, to a queue that takes none; NULL: none is */
};

/* A redrive that has not ended. */
struct redrive {
    uint32_t number;
    struct kept queue, to;
    bool is_missing; /* to; else it is paused */
};

struct round {
    struct work work;
    struct engine *engine;
    int64_t now, started_at;
    struct json_writer w;
    uint64_t findings;
    bool has_begun, with_server;
    size_t checked; /* of the patients */

    size_t limit, n;
    bool is_last;            /* no queue comes after these */
    bool seeks_sharers;      /* some of them have a target and an owner */
    struct kept sharer_seen; /* how far that has come; empty: it begins */
    size_t sharer_looks;     /* left in this step */
    size_t key_bytes;        /* read for keys */
    size_t sample_bytes;     /* read by check_unordered_keys */
    size_t mask_bytes;       /* examined for masks */
    struct doctor_keys keys;
    size_t redrive_count;
    struct redrive redrives[LIMIT_JOBS_ACTIVE];
    struct patient patients[QUEUES_MOST];
};

static void put_finding(void *ctx, const struct finding *f) {
    struct round *d = ctx;
    view_finding(&d->w, f);
    d->findings++;
}

/* -- which queues ---------------------------------------------------------------------------- */

static void add_patient(struct round *d, const struct queue_view *q) {
    struct patient *p = &d->patients[d->n++];
    *p = (struct patient){0};
    keep(&p->name, q->name);
    if (!q->effective->dead_topic.is_set)
        keep(&p->target, q->texts->target);
    keep(&p->owner, q->texts->owner);
    d->seeks_sharers |= p->target.n > 0 && p->owner.n > 0;
}

static bool collect(void *ctx, const struct queue_view *q) {
    struct round *d = ctx;
    if (!queue_patterns_match(work_queues(&d->work), q->name))
        return true;
    d->is_last = d->n < d->limit;
    if (d->is_last)
        add_patient(d, q);
    return d->is_last;
}

/* Notes a queue of another owner with the same target. */
static bool find_sharer(void *ctx, const struct queue_view *q) {
    struct round *d = ctx;
    keep(&d->sharer_seen, q->name);
    bool goes_on = --d->sharer_looks > 0;
    if (q->texts->target.n == 0 || q->texts->owner.n == 0 ||
        !queue_patterns_match(work_queues(&d->work), q->name))
        return goes_on;
    for (size_t i = 0; i < d->n; i++) {
        struct patient *p = &d->patients[i];
        if (p->sharer.n > 0 || p->owner.n == 0 || span_equal(kept(&p->owner), q->texts->owner) ||
            !span_equal(kept(&p->target), q->texts->target))
            continue;
        keep(&p->sharer, q->name);
        keep(&p->sharer_owner, q->texts->owner);
    }
    return goes_on;
}

static void find_sharers(struct round *d) {
    d->sharer_looks = SHARERS_LOOKS;
    enum err e = engine_queues(d->engine, kept(&d->sharer_seen), find_sharer, d);
    if (e != OK) /* the one that it had come to is gone */
        d->sharer_seen.n = 0;
    else
        d->seeks_sharers = d->sharer_looks == 0;
}

/* -- redrives -------------------------------------------------------------------------------- */

static bool collect_redrive(void *ctx, const struct job_view *job) {
    struct round *d = ctx;
    if (job->state == JOB_CANCELLED || job->state == JOB_DONE)
        return true;
    struct redrive *r = &d->redrives[d->redrive_count++];
    *r = (struct redrive){.number = job->number};
    keep(&r->queue, job->queue);
    keep(&r->to, job->to.n > 0 ? job->to : job->queue);
    return d->redrive_count < LIMIT_JOBS_ACTIVE;
}

/* Gives each patient the newest redrive out of it whose letters nobody gets. */
static void find_redrives(struct round *d) {
    if (engine_stats(d->engine).jobs_active > 0)
        engine_jobs(d->engine, d->now, JOB_REDRIVE, 0, collect_redrive, d);
    for (size_t i = 0; i < d->redrive_count; i++) {
        struct redrive *r = &d->redrives[i];
        struct queue_view to;
        r->is_missing = engine_queue_brief(d->engine, kept(&r->to), &to) != OK;
        if (!r->is_missing && to.paused_at == 0)
            continue;
        for (size_t k = 0; k < d->n; k++) {
            struct patient *p = &d->patients[k];
            if (p->redrive == NULL && span_equal(kept(&p->name), kept(&r->queue)))
                p->redrive = r;
        }
    }
}

/* -- the facts of one ------------------------------------------------------------------------ */

/* Its dead letters that were sent again as often as it allows. Those were redriven here, or came
 * from elsewhere: else there is nothing to look for. */
static void count_at_limit(struct round *d, const struct queue_view *q, struct span name,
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

static void add_groups(struct round *d, struct span name, struct doctor_letters *letters) {
    struct group_walk walk = {.letters = letters, .now = d->now};
    const struct group_query query = {.queue = name, .order = GROUPS_BY_COUNT, .limit = SIZE_MAX};
    uint64_t total;
    engine_groups(d->engine, d->now, &query, add_group, &walk, &total);
}

/* The keys of its newest letters. False: there was too much to read. */
static bool look_at_keys(struct round *d, struct span name) {
    const struct letter_query query = {.queue = name, .limit = DOCTOR_KEYS};
    uint64_t ids[DOCTOR_KEYS];
    struct letter_page page;
    d->keys.looked_at = d->keys.count = 0;
    engine_letters(d->engine, d->now, &query, ids, &page);
    for (size_t i = 0; i < page.n && d->key_bytes < KEYS_READ_MAX; i++) {
        struct message_view m;
        if (!engine_prefetch_next(d->engine, ids + i, page.n - i, PREFETCH_VIEW))
            return false;
        if (engine_message_in_parts(d->engine, name, ids[i], &m, NULL) != OK)
            continue;
        d->key_bytes += m.payload.n + m.headers.n;
        engine_mask(d->engine, &m);
        bool is_shown = span_is_utf8(m.key) && !span_equal_str(m.key, MASK_PLACEHOLDER);
        doctor_add_key(&d->keys, is_shown ? m.key : (struct span){0});
    }
    return d->key_bytes < KEYS_READ_MAX;
}

/* False if it is absent or far behind other messages, or if `*bytes_read` is at its limit. */
static bool read_oldest(struct round *d, struct span name, enum state state, size_t *bytes_read,
                        struct message_view *ret) {
    struct list first = {.state = (int)state, .limit = 1};
    uint64_t id;
    size_t n = 0;
    if (*bytes_read >= KEYS_READ_MAX || !engine_list_some(d->engine, name, &first, &id, &n) ||
        n == 0 || !engine_prefetch(d->engine, &id, 1, PREFETCH_VIEW) ||
        engine_message_in_parts(d->engine, name, id, ret, NULL) != OK)
        return false;
    *bytes_read += ret->payload.n + ret->headers.n;
    return true;
}

/* Frameworks send what failed to an error queue, with headers that say why: it wants no worker. */
static bool keeps_failures(struct round *d, struct span name) {
    struct message_view m;
    return read_oldest(d, name, STATE_PENDING, &d->key_bytes, &m) && told_is_failure(m.headers);
}

static void check_parked_messages(struct round *d, struct span name, struct role_verdict role) {
    struct queue_view q;
    if (engine_queue(d->engine, name, &q) != OK || q.ledger.accepted == 0 ||
        q.count[STATE_PENDING] <= q.moved_letters)
        return;
    struct doctor_parked parked = {.queue = name,
                                   .count = q.count[STATE_PENDING] - q.moved_letters,
                                   .is_error_queue = q.effective->is_error_queue,
                                   .has_role = q.effective->role == QUEUE_ROLE_DEAD_LETTERS};
    if (!effective_is_dlq(q.effective) && (role.has_workers || role.role == QUEUE_ROLE_DELAY))
        return;
    struct message_view oldest;
    parked.oldest = read_oldest(d, name, STATE_PENDING, &d->sample_bytes, &oldest) ? &oldest : NULL;
    doctor_check_parked(&parked, put_finding, d);
}

/* A queue without an order does not track keys, so this samples its messages. */
static void check_unordered_keys(struct round *d, struct span name) {
    static const enum state states[] = {STATE_PROCESSING, STATE_PENDING, STATE_SUCCEEDED};
    struct queue_view q;
    if (engine_queue_brief(d->engine, name, &q) != OK || q.effective->base.order != ORDER_NONE ||
        q.effective->base.is_fair)
        return;
    for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
        struct message_view m;
        if (!read_oldest(d, name, states[i], &d->sample_bytes, &m) || m.key.n == 0)
            continue;
        const struct finding f = {
            .code = "D135",
            .is_advisory = true,
            .severity = SEVERITY_INFO,
            .queue = name,
            .fact = span_str(
                "messages have ordering keys, but order is none, so messages with one key can run at once"),
            .fix = span_str("set order: block while the queue is empty"),
        };
        put_finding(d, &f);
        return;
    }
}

static enum doctor_target look_at_target(struct round *d, const struct patient *p) {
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

struct policy_search {
    struct span vhost, name, definition;
};

static bool match_policy(void *ctx, const struct pattern_policy *p) {
    struct policy_search *s = ctx;
    if (span_equal(p->vhost, s->vhost) && span_equal(p->name, s->name))
        s->definition = p->definition;
    return s->definition.n == 0;
}

static void check_ignored(struct round *d, const struct doctor_queue *q) {
    struct queue_amqp_view amqp;
    if (engine_queue_amqp(d->engine, q->name, &amqp) != OK)
        return;
    struct policy_search search = {.name = amqp.policy};
    struct span local_name;
    scope_split(q->name, &search.vhost, &local_name);
    if (amqp.policy.n > 0)
        engine_pattern_policies(d->engine, match_policy, &search);
    doctor_check_ignored(q, amqp.arguments, search.definition, put_finding, d);
}

struct override_check {
    const struct doctor_queue *queue;
    struct round *round;
};

static void check_override(void *ctx, const struct reported_setting *s) {
    const struct override_check *c = ctx;
    if (!s->overrides)
        return;
    struct buf fact;
    buf_init(&fact, SIZE_MAX);
    buf_printf(&fact, "%s in the queue's policy is overridden: the effective value is ", s->name);
    buf_add_span(&fact, s->value);
    policy_describe_origin(c->queue->sources, s->name, &fact);
    const struct finding f = {
        .code = "D29",
        .severity = SEVERITY_INFO,
        .queue = c->queue->name,
        .fact = buf_span(&fact),
        .fix = span_str(
            "remove one of the two settings; nixie queues QUEUE --effective lists all origins"),
    };
    put_finding(c->round, &f);
    buf_release(&fact);
}

static void look_at_declaration(struct round *d, const struct queue_view *q, struct span name,
                                struct doctor_state *s) {
    struct queue_amqp_view amqp;
    if (engine_queue_amqp(d->engine, name, &amqp) != OK)
        return;
    s->may_reject = amqp.is_declared || q->deaths_by[REASON_REJECTED] > 0;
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
static void compare_versions(struct round *d, struct span queue, struct doctor_letters *l) {
    struct success_versions v = {0};
    if (l->version_count > 0)
        success_tally_each(&d->work.api->service->workers.successes, queue, 0, d->now, note_version,
                           &v);
    for (size_t i = 0; i < l->version_count; i++) {
        const struct span name = span_of(l->versions[i].name, l->versions[i].name_bytes);
        l->versions[i].has_all_successes =
            v.counts > 0 && !v.has_others && v.first == differences_hash_name(name);
    }
}

static void check_source(struct round *d, struct span name, const struct queue_view *q) {
    struct source_status source;
    if (!sources_status(d->work.api->service->sources, name, &source))
        return;
    source_findings(&source, put_finding, d);
    uint64_t parked = q->count[STATE_PARKED];
    source_backlog_finding(&source, parked,
                           parked + q->count[STATE_PENDING] + q->count[STATE_PROCESSING],
                           put_finding, d);
}

static enum doctor_use use_of(struct round *d, const struct queue_view *q, struct span name,
                              struct role_verdict role) {
    struct source_view collector;
    if (q->ready == 0 && q->claimed_at == 0 && engine_source(d->engine, name, &collector) &&
        json_count(json_get(collector.definition, "live")) == 0)
        return USE_LETTERS;
    if (role_needs_workers(role))
        return q->ready > 0 && q->ledger.succeeded + q->failures == 0 && keeps_failures(d, name)
                   ? USE_LETTERS
                   : USE_WORK;
    return role.role == QUEUE_ROLE_DELAY          ? USE_DELAY
           : role.role == QUEUE_ROLE_DEAD_LETTERS ? USE_LETTERS
                                                  : USE_UNREAD;
}

static void check_patient(struct round *d, const struct patient *p) {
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
        if (look_at_keys(d, name))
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
    if (texts.alerts.n == 0)
        texts.alerts = alerts_default_of(d->work.api->service->alerts, &q);
    const struct doctor_queue facts = {.name = q.name,
                                       .policy = q.policy,
                                       .texts = &texts,
                                       .sources = &sources,
                                       .target = target,
                                       .sharer = kept(&p->sharer),
                                       .sharer_owner = kept(&p->sharer_owner),
                                       .state = &s};
    doctor_check_queue(&facts, put_finding, d);
    policy_report(&sources, check_override, &(struct override_check){&facts, d});
    check_ignored(d, &facts);
    if (s.use == USE_WORK && q.protocols.n == 0) /* other protocols have their own setting */
        check_unordered_keys(d, name);
    check_parked_messages(d, name, role);
    attempt_findings(d->engine, s.now, name, put_finding, d);
    mask_findings(d->engine, name, &d->mask_bytes, put_finding, d);
    check_source(d, name, &q);
}

/* -- the reply ------------------------------------------------------------------------------- */

static bool add_topic(void *ctx, const struct exchange_view *x) {
    doctor_add_topic(ctx, x->arguments);
    return true;
}

static void check_guest(struct round *d) {
    const struct service *s = d->work.api->service;
    bool has_amqp = false;
    for (const struct service_listener *l = s->listeners; l < s->listeners + SERVICE_LISTENERS; l++)
        has_amqp |= l->port != 0 && span_starts_with(span_str(l->protocol), "amqp");
    if (!has_amqp || s->identities->token == NULL || !identity_admits_guest(s->identities))
        return;
    const struct finding f = {
        .code = "D31",
        .severity = SEVERITY_INFO,
        .is_advisory = true,
        .fact = span_str("the server has a token, but AMQP admits guest from loopback, and so from "
                         "any proxy or sidecar on this machine"),
        .fix = span_str("nixie serve --trust-loopback off, or --amqp-user USER:PASSWORD")};
    put_finding(d, &f);
}

static void check_server(struct round *d) {
    const struct service *s = d->work.api->service;
    server_findings(s, d->now, put_finding, d);
    check_guest(d);
    clock_findings(s, put_finding, d);
    resource_findings(s, 0, put_finding, d);
    scrub_findings(&s->scrub, put_finding, d);
    compaction_findings(d->engine, put_finding, d);
    backup_findings(d->work.api, d->now, put_finding, d);
    error_reports_findings(d->engine, s->now, put_finding, d);
    doctor_check_certificate(s->certificate_expires_at, clock_now_ms(), put_finding, d);
    token_expiry_findings(d->engine, service_system_time(d->work.api->service), put_finding, d);
    struct doctor_topics topics = {0};
    engine_exchanges(d->engine, add_topic, &topics);
    doctor_check_topics(&topics, put_finding, d);
}

static void check_cluster(struct round *d) {
    const struct service *s = d->work.api->service;
    struct cluster_view view;
    s->cluster->look(s, &view);
    cluster_findings(&view, put_finding, d);
    cluster_credential_finding(put_finding, d);
}

static void begin_findings(struct round *d) {
    struct json_writer *w = &d->w;
    json_writer_init(w, d->work.reply.body);
    json_begin(w, '{');
    json_name(w, "findings");
    json_begin(w, '[');
    if (d->with_server)
        check_server(d);
    if (d->with_server && d->work.api->service->cluster != NULL)
        check_cluster(d);
    find_redrives(d);
    d->has_begun = true;
}

static void end_findings(struct round *d) {
    struct json_writer *w = &d->w;
    json_end(w, ']');
    view_number(w, "count", d->findings);
    view_text_or_null(
        w, "next", d->is_last || d->n == 0 ? span_of(NULL, 0) : kept(&d->patients[d->n - 1].name));
    json_end(w, '}');
}

/* False if a sample is being prefetched. The queue's findings are then withdrawn. */
static bool check_next_queue(struct round *d) {
    const uint64_t misses = engine_prefetch_misses(d->engine);
    const struct json_writer w = d->w;
    const size_t length = w.out->n, findings = d->findings;
    const size_t key_bytes = d->key_bytes, sample_bytes = d->sample_bytes,
                 mask_bytes = d->mask_bytes;
    check_patient(d, &d->patients[d->checked]);
    if (engine_prefetch_misses(d->engine) == misses) {
        d->checked++;
        return true;
    }
    d->w = w;
    w.out->n = length;
    d->findings = findings;
    d->key_bytes = key_bytes;
    d->sample_bytes = sample_bytes;
    d->mask_bytes = mask_bytes;
    return false;
}

static bool go_on(struct work *w) {
    struct round *d = (struct round *)w;
    struct time_budget budget = engine_budget(d->engine);
    if (!d->has_begun)
        begin_findings(d);
    while (d->seeks_sharers || d->checked < d->n) {
        if (!budget_take(&budget, COST_READ))
            return false;
        if (d->seeks_sharers)
            find_sharers(d);
        else if (!check_next_queue(d))
            return false;
    }
    end_findings(d);
    return true;
}

static void round_free(struct work *w) {
    free(w);
}

void handle_doctor(struct call *c) {
    static const char *const names[] = {"queue", "limit", "after", NULL};
    struct span values[3];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    size_t limit = parameter_number(values[1], "limit", 1, QUEUES_MOST, QUEUES_MOST, errors);
    if (!call_is_valid(c) || !call_require_if_named(c, ACTION_MONITOR, values[0]) ||
        !call_require_if_named(c, ACTION_MONITOR, values[2]))
        return;
    if (service_is_hung(c->service)) {
        hung_disk_reply(&c->reply);
        return;
    }
    if (!barrier_may_answer(&c->service->barrier)) { /* the state of the queues may be stale */
        struct cluster_view view;
        c->service->cluster->look(c->service, &view);
        cluster_findings_reply(&view, &c->reply);
        return;
    }

    struct round *d = mem_alloc(sizeof *d);
    *d =
        (struct round){.work = {.api = c->api, .principal = c->principal},
                       .engine = call_engine(c),
                       .now = c->now,
                       .started_at = c->api->started_at,
                       .with_server = values[0].n == 0 && values[2].n == 0 && call_queues(c).n == 0,
                       .limit = limit,
                       .is_last = true};
    struct queue_view q;
    enum err e;
    if (values[0].n > 0) {
        e = engine_queue_brief(d->engine, values[0], &q);
        if (e == OK)
            add_patient(d, &q);
    } else {
        e = engine_queues(d->engine, values[2], collect, d);
    }
    if (e != OK) {
        reply_error(&c->reply, e);
        free(d);
        return;
    }
    c->skips_commit = c->service->cluster != NULL; /* Kafka may have failed a moment ago */
    d->work.step = go_on;
    d->work.release = round_free;
    work_begin(c, &d->work);
}
