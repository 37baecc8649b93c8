#include "alerts/alerts.h"

#include "alerts/acknowledgements.h"
#include "alerts/digest.h"
#include "alerts/heartbeat.h"
#include "alerts/kinds.h"
#include "alerts/post.h"
#include "alerts/queue_test.h"
#include "alerts/redelivery.h"
#include "alerts/server.h"
#include "alerts/unseen_failures.h"
#include "alerts/watch.h"
#include "base/hash.h"
#include "base/mem.h"
#include "doctor/doctor.h"
#include "engine/alert_state.h"
#include "engine/memory.h"
#include "net/refusals.h"
#include "service/service.h"
#include "sources/runner/sources.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#define LOOK_MS 2000
#define QUEUES_A_LOOK 32  /* the others at the next ones, in turn */
#define SWEEP_QUEUES 1024 /* examined in each look for the first sign of a failure */
#define CANNOT_SEND "the server sends no alerts: outbound is off, or it is stopping"

struct alerts {
    struct service *service;
    struct alert_routing routing;
    struct alerts_post *post;
    struct server_alerts *server;
    struct server_checks server_checks;
    const char *reload_error;
    struct delivery_test *test;
    struct heartbeat *heartbeat;
    /* Of the queues with alerts, in no order. Under the default, a queue gets one only once something fails in it. */
    struct watch **watches;
    struct hash_table by_name;
    size_t count, cap;
    uint64_t charged_bytes; /* of all watches */
    size_t next;            /* where the next look begins */
    int64_t look_at;        /* not before */
    struct alert_list *defaults, *external_defaults, *none;
    int64_t defaults_since; /* 0: no sweep has applied them yet */
    struct buf swept_to;    /* the name of a queue */
    uint64_t cause_events;  /* engine_cause_event_count at `scanned_at` */
    int64_t scanned_at;
    struct digest_schedule digests;
    struct redelivery redelivery;
    struct buf body, effective;
    struct source_status source; /* of the queue being checked */
};

/* -- which queues ---------------------------------------------------------------------------- */

static struct watch *find(const struct alerts *a, struct span queue) {
    struct hash_link *link = hash_table_first(&a->by_name, hash64(queue, 0));
    while (link != NULL && !span_equal(watch_name((struct watch *)link), queue))
        link = hash_table_next(link);
    return (struct watch *)link;
}

static struct watch *add(struct alerts *a, const struct queue_view *q) {
    if (a->count == a->cap) {
        a->cap = a->cap == 0 ? 16 : a->cap * 2;
        a->watches = mem_grow(a->watches, a->cap * sizeof(struct watch *));
    }
    struct watch *w = a->watches[a->count++] = watch_new(q);
    hash_table_add(&a->by_name, &w->by_name, hash64(q->name, 0));
    w->alerts = a->none; /* without watch_set_alerts, which would drop the stored cursors */
    a->none->references++;
    return w;
}

static size_t watch_bytes(const struct alerts *a, const struct watch *w) {
    const struct alert_list *l = w->alerts;
    const size_t list_bytes = sizeof *l + l->count * sizeof *l->items + l->text.n;
    return sizeof *w + w->state.count * sizeof(struct incident) +
           (l == a->defaults || l == a->external_defaults ? 0 : list_bytes);
}

static void set_charge(struct alerts *a, struct watch *w, size_t bytes) {
    a->charged_bytes = a->charged_bytes - w->charged_bytes + bytes;
    w->charged_bytes = bytes;
    engine_memory_set_alert_bytes(a->service->engine, a->charged_bytes);
}

static void drop(struct alerts *a, size_t i) {
    set_charge(a, a->watches[i], 0);
    hash_table_remove(&a->by_name, &a->watches[i]->by_name);
    watch_free(a->watches[i]);
    a->watches[i] = a->watches[--a->count];
}

/* An alert about undeliverable alerts would go to the same failing receiver, so their queue is exempt. */
static bool may_inherit(const struct queue_view *q) {
    return !span_equal_str(q->name, ALERTS_QUEUE);
}

/* True if the queue has exactly the server's alerts. */
static bool has_default(const struct alerts *a, const struct queue_view *q) {
    return a->defaults->count > 0 && q->texts->alerts.n == 0 && may_inherit(q);
}

static struct alert_list *defaults_of(const struct alerts *a, const struct queue_view *q) {
    return alerts_go_to_chat(a, q) ? a->external_defaults : a->defaults;
}

/* Appends the alerts that apply to the queue, and returns the inherited kinds. */
static uint32_t add_effective(const struct alerts *a, const struct queue_view *q, struct buf *out) {
    if (a != NULL && may_inherit(q))
        return alert_routing_effective(&a->routing, q->effective, out);
    buf_add_span(out, q->texts->alerts);
    return 0;
}

static void save(struct alerts *a, struct watch *w) {
    set_charge(a, w, watch_bytes(a, w));
    alert_state_save(&w->state, a->service->engine, service_now(a->service), watch_name(w));
}

static void save_for_notifier(void *owner, struct watch *w) {
    save(owner, w);
}

static struct notifier notifier_of(struct alerts *a, struct watch *w, struct stopped_jobs *stopped,
                                   int64_t now) {
    w->desk_url = a->service->desk_url;
    return (struct notifier){.watch = w,
                             .all = {a->service->engine, a->watches, a->count, a->post},
                             .now = now,
                             .save = save_for_notifier,
                             .owner = a,
                             .digests = &a->digests,
                             .stopped = stopped};
}

static const struct notification_kind *kind_at(const struct watch *w, size_t index) {
    const struct incident *x = &w->state.incidents[index];
    return notification_kind_of(x->kind, x->is_approval);
}

/* Brings the watch's alerts up to date with the policy and the default. */
static void update(struct alerts *a, struct watch *w, int64_t now) {
    struct queue_view q = {0};
    const bool exists = engine_queue_brief(a->service->engine, watch_name(w), &q) == OK;
    const bool is_default = exists && has_default(a, &q);
    buf_clear(&a->effective);
    if (is_default)
        w->inherited_kinds = UINT32_MAX;
    else
        w->inherited_kinds = exists ? add_effective(a, &q, &a->effective) : 0;
    const struct span text = buf_span(is_default ? &defaults_of(a, &q)->text : &a->effective);
    if (w->alerts != a->none && span_equal(text, buf_span(&w->alerts->text)))
        return;
    struct alert_list *own = is_default ? NULL : alert_list_new(text);
    struct alert_list *list = is_default ? defaults_of(a, &q) : own;
    struct notifier n = notifier_of(a, w, NULL, now);
    for (size_t k = w->state.count; k-- > 0;)
        notification_retire(&n, kind_at(w, k), k, list);
    watch_set_alerts(w, list, now, q.breaker_opened);
    alert_list_unref(own);
    save(a, w);
}

/* Starts to watch a queue in which nothing had failed at the previous sweep, so that all its failures are news. */
static struct watch *add_with_default(struct alerts *a, const struct queue_view *q, int64_t now) {
    struct watch *w = add(a, q);
    w->inherited_kinds = UINT32_MAX;
    if (a->defaults_since != 0) {
        watch_set_alerts(w, defaults_of(a, q), a->defaults_since, 0);
        watch_look(w, (struct deaths_sample){.at = now});
    }
    return w;
}

/* After a restart, a queue under the default has no watch if only its undelivered alerts remain. */
static struct watch *find_for_post(void *ctx, struct span queue) {
    struct alerts *a = ctx;
    if (queue.n == 0)
        return server_alerts_watch(a->server);
    struct watch *w = find(a, queue);
    struct queue_view q;
    if (w == NULL && engine_queue_brief(a->service->engine, queue, &q) == OK && has_default(a, &q))
        w = add_with_default(a, &q, service_now(a->service));
    return w;
}

/* A resolution outlives its test, so that no retry or restart leaves an incident open. */
static const struct alert *find_for_test(void *ctx, uint64_t message_id, uint64_t receiver,
                                         bool resolves) {
    const struct alerts *a = ctx;
    bool may_send;
    const struct alert *alert = delivery_test_find(a->test, message_id, &may_send);
    if (alert != NULL)
        return may_send ? alert : NULL;
    if (!resolves)
        return NULL;
    alert = alert_list_find_receiver(a->defaults, receiver);
    return alert != NULL ? alert : alerts_post_find_retired(a->post, receiver);
}

static void record_for_test(void *ctx, uint64_t message_id, const char *error_class,
                            const char *error) {
    delivery_test_record(((struct alerts *)ctx)->test, message_id, error_class, error);
}

struct sweep {
    struct alerts *alerts;
    int64_t now;
    size_t left;
};

/* True if an inherited alert has something to report, or may have soon. */
static bool needs_watch(const struct alerts *a, const struct queue_view *q, int64_t now) {
    struct engine *e = a->service->engine;
    return q->deaths > 0 || q->dead_letters > 0 || unseen_failures_are_unannounced(e, q->name) ||
           (a->routing.chat != 0 && engine_health(e, now, q->name).state != HEALTH_HEALTHY) ||
           ((a->routing.pager != 0 || alerts_go_to_chat(a, q)) &&
            engine_incidents(e, q->name).count > 0);
}

static bool sweep_queue(void *ctx, const struct queue_view *q) {
    struct sweep *s = ctx;
    struct alerts *a = s->alerts;
    if (has_default(a, q) && find(a, q->name) == NULL && needs_watch(a, q, s->now))
        (void)add_with_default(a, q, s->now);
    if (--s->left == 0) {
        buf_clear(&a->swept_to);
        buf_add_span(&a->swept_to, q->name);
    }
    return s->left > 0;
}

/* The first sweep covers all queues, so that later ones find only new failures. */
static void sweep(struct alerts *a, int64_t now) {
    const bool is_first = a->defaults_since == 0;
    struct sweep s = {.alerts = a, .now = now, .left = is_first ? SIZE_MAX : SWEEP_QUEUES};
    const struct queue_range range = {.after =
                                          is_first ? span_of(NULL, 0) : buf_span(&a->swept_to)};
    engine_queues_in(a->service->engine, &range, sweep_queue, &s);
    if (s.left > 0)
        buf_clear(&a->swept_to);
    if (!is_first)
        return;
    a->defaults_since = now;
    for (size_t i = 0; i < a->count; i++)
        update(a, a->watches[i], now);
    alerts_post_start(a->post);
}

static bool add_if_alerted(void *ctx, const struct queue_view *q) {
    struct alerts *a = ctx;
    if (q->texts->alerts.n + q->alert_state.n == 0)
        return true;
    struct watch *w = add(a, q);
    alert_state_restore_health(&w->state, q->alert_state, a->service->engine, q->name);
    watch_sample_deaths(w, a->service->engine, q, 0); /* the baseline for the rate */
    return true;
}

struct alerts *alerts_new(struct service *service, const struct alerts_settings *settings) {
    struct alerts *a = mem_alloc(sizeof *a);
    a->service = service;
    alert_routing_init(&a->routing, settings);
    a->post =
        alerts_post_new(service, &a->routing,
                        (struct alerts_lookup){find_for_post, find_for_test, record_for_test, a});
    a->server = server_alerts_new(service, a->post, &a->routing);
    a->heartbeat = heartbeat_new(service, a->post, server_alerts_host(a->server));
    heartbeat_configure(a->heartbeat, settings->heartbeat, a->routing.pager);
    a->test = delivery_test_new(service, a->post, a->heartbeat);
    server_alerts_set_backup_interval(a->server, settings->backup_interval_ms);
    a->defaults = alert_list_new(buf_span(&a->routing.queues));
    a->external_defaults = alert_list_new(buf_span(&a->routing.external_queues));
    a->none = alert_list_new(span_of(NULL, 0));
    buf_init(&a->body, ALERT_BODY_MAX);
    buf_init(&a->effective, SIZE_MAX);
    buf_init(&a->swept_to, LIMIT_QUEUE_NAME);
    enum err e = engine_queues(service->engine, span_of(NULL, 0), add_if_alerted, a);
    assert(e == OK);
    return a;
}

void alerts_configure(struct alerts *a, const struct alerts_settings *settings) {
    alert_routing_release(&a->routing);
    alert_routing_init(&a->routing, settings);
    alerts_post_configure(a->post, &a->routing);
    server_alerts_configure(a->server, &a->routing);
    heartbeat_configure(a->heartbeat, settings->heartbeat, a->routing.pager);
    server_alerts_set_backup_interval(a->server, settings->backup_interval_ms);
    const struct span defaults = buf_span(&a->routing.queues);
    if (span_equal(defaults, buf_span(&a->defaults->text)))
        return;
    alert_list_unref(a->defaults);
    alert_list_unref(a->external_defaults);
    a->defaults = alert_list_new(defaults);
    a->external_defaults = alert_list_new(buf_span(&a->routing.external_queues));
    a->defaults_since = a->look_at = 0;
}

void alerts_set_reload_error(struct alerts *a, const char *text) {
    a->reload_error = text;
}

void alerts_free(struct alerts *a) {
    if (a == NULL)
        return;
    alerts_post_free(a->post);
    delivery_test_free(a->test);
    heartbeat_free(a->heartbeat);
    server_alerts_free(a->server);
    for (size_t i = 0; i < a->count; i++)
        watch_free(a->watches[i]);
    free(a->watches);
    hash_table_release(&a->by_name);
    alert_list_unref(a->defaults);
    alert_list_unref(a->external_defaults);
    alert_list_unref(a->none);
    digest_schedule_release(&a->digests);
    buf_release(&a->swept_to);
    buf_release(&a->body);
    buf_release(&a->effective);
    alert_routing_release(&a->routing);
    free(a);
}

void alerts_note(struct alerts *a, struct span queue, int64_t now) {
    struct queue_view q;
    if (a == NULL || engine_queue_brief(a->service->engine, queue, &q) != OK)
        return;
    struct watch *w = find(a, queue);
    if (w == NULL && q.texts->alerts.n > 0) {
        w = add(a, &q);
        watch_sample_deaths(w, a->service->engine, &q,
                            now); /* the rate counts from here, not from the first check */
    }
    if (w == NULL)
        return;
    update(a, w, now);
    w->state.is_changed = true; /* the queue may have been deleted and created again */
    save(a, w);
}

/* -- looking --------------------------------------------------------------------------------- */

/* `only` is a kind of alert, or -1 for all. */
static void review(struct notifier *n, int only) {
    const struct watch *w = n->watch;
    n->has_queue = false;
    for (size_t k = w->state.count; k-- > 0;) {
        if (only < 0 || (int)w->state.incidents[k].kind == only)
            (void)notification_review(n, kind_at(w, k), k);
    }
}

/* False: the queue has no alerts any more. */
static bool look(struct alerts *a, struct watch *w, struct stopped_jobs *stopped, int64_t now) {
    struct engine *e = a->service->engine;
    struct queue_view q;
    update(a, w, now);
    w->source = sources_status(a->service->sources, watch_name(w), &a->source) ? &a->source : NULL;
    if (engine_queue_brief(e, watch_name(w), &q) == OK)
        watch_sample_deaths(w, a->service->engine, &q, now);
    struct notifier n = notifier_of(a, w, stopped, now);
    for (size_t i = 0; i < w->alerts->count; i++) {
        const struct alert *alert = &w->alerts->items[i];
        const struct notification_kind *kind = notification_kind_of(alert->kind, false);
        if (!kind->is_prompt)
            notifications_send(&n, kind, i);
        if (alert->reports_approvals)
            notifications_send(&n, notification_kind_of(alert->kind, true), i);
        acknowledgements_announce(&n, i);
    }
    unseen_failures_announce(&n);
    review(&n, -1);
    if (w->state.snoozed_until != 0 && (w->state.snoozed_until <= now || w->alerts->count == 0))
        alert_state_snooze(&w->state, 0);
    save(a, w);
    return w->alerts->text.n > 0 || w->state.is_changed;
}

static void look_around(struct alerts *a, int64_t now) {
    struct stopped_jobs stopped = {0};
    if (a->defaults->count > 0 || a->defaults_since == 0)
        sweep(a, now);
    size_t n = a->count < QUEUES_A_LOOK ? a->count : QUEUES_A_LOOK;
    for (size_t i = 0; i < n && a->count > 0; i++) {
        a->next = a->next < a->count ? a->next : 0;
        if (look(a, a->watches[a->next], &stopped, now))
            a->next++;
        else
            drop(a, a->next);
    }
}

/* -- health and causes, which do not wait for the rotation ----------------------------------- */

static void note_cause_event(void *ctx, struct span queue, int64_t at) {
    struct alerts *a = ctx;
    struct watch *w = find(a, queue);
    struct queue_view q;
    if (w == NULL && engine_queue_brief(a->service->engine, queue, &q) == OK && has_default(a, &q))
        w = add_with_default(a, &q, a->scanned_at);
    if (w != NULL)
        w->cause_event_at = MAX(w->cause_event_at, at);
}

void alerts_scan_causes(struct alerts *a) {
    const uint64_t events = engine_cause_event_count(a->service->engine);
    if (events == a->cause_events || a->defaults_since == 0 || a->count + a->defaults->count == 0)
        return;
    const int64_t now = service_now(a->service), since = MIN(a->scanned_at, now);
    const size_t known = a->count;
    a->cause_events = events;
    a->scanned_at = now;
    engine_cause_events(a->service->engine, since, note_cause_event, a);
    for (size_t i = known; i < a->count; i++)
        save(a, a->watches[i]);
}

/* One kind at a time, because only consecutive alerts form a digest. Returns the kinds that any queue has, as bits. */
static uint64_t announce(struct alerts *a, enum alert_kind kind, int64_t now) {
    const struct notification_kind *row = notification_kind_of(kind, false);
    uint64_t kinds = 0;
    for (size_t k = 0; k < a->count; k++) {
        struct watch *w = a->watches[k];
        for (size_t i = 0; i < w->alerts->count; i++) {
            kinds |= UINT64_C(1) << w->alerts->items[i].kind;
            if (w->alerts->items[i].kind != kind ||
                !digest_is_due(&a->digests, kind, w->alerts->receivers[i], now))
                continue;
            struct notifier n = notifier_of(a, w, NULL, now);
            if (row->is_reviewed_first)
                review(&n, (int)kind);
            notifications_send(&n, row, i);
        }
        /* Saving also reviews the queue's health, for which the first pass is enough. */
        if (kind == ALERT_UNHEALTHY || w->state.is_changed)
            save(a, w);
    }
    return kinds;
}

static void announce_all(struct alerts *a, int64_t now) {
    static const enum alert_kind others[] = {ALERT_OBJECTIVE, ALERT_FAILING, ALERT_NEW_GROUP,
                                             ALERT_REGRESSED_GROUP};
    const uint64_t kinds = announce(a, ALERT_UNHEALTHY, now);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        if (kinds & UINT64_C(1) << others[i])
            (void)announce(a, others[i], now);
}

static bool has_receiver(void *ctx, struct span queue, uint64_t receiver) {
    const struct alerts *a = ctx;
    const struct watch *w = queue.n > 0 ? find(a, queue) : NULL;
    return alert_list_find_receiver(server_alerts_watch(a->server)->alerts, receiver) != NULL ||
           (w != NULL && alert_list_find_receiver(w->alerts, receiver) != NULL);
}

void alerts_turn(struct alerts *a, int64_t now) {
    /* A test's clock stands, jumps and goes back: then each turn looks. */
    const bool is_due = a->service->test_clock || a->service->is_time_reset || now >= a->look_at;
    const bool looks = is_due && now > 0 && !a->service->draining;
    if (looks) {
        a->look_at = now + LOOK_MS;
        refusals_advance(a->service->loop, now);
        reachability_advance(alerts_post_reachability(a->post), now);
        reachability_prune(alerts_post_reachability(a->post), has_receiver, a, now);
        if (a->server_checks.run != NULL)
            server_alerts_check(a->server, a->server_checks, now);
        look_around(a, now);
    }
    alerts_scan_causes(a);
    if (looks) {
        digest_schedule_advance(&a->digests, now);
        announce_all(a, now);
        redelivery_step(&a->redelivery, a->service->engine, a->post, now);
    }
    alerts_post_turn(a->post);
    server_alerts_save_failing_receivers(a->server);
    heartbeat_turn(a->heartbeat, now);
}

void alerts_drain(struct alerts *a) {
    alerts_post_cancel(a->post);
    delivery_test_abort(a->test, "Cancelled", "the server stopped");
}

/* -- for the front end ----------------------------------------------------------------------- */

void alerts_check_urls(const struct alerts *a, struct span text, struct field_errors *errors) {
    if (a != NULL && text.n > 0)
        alert_routing_check_urls(&a->routing, text, errors);
}

void alerts_set_server_checks(struct alerts *a, struct server_checks checks) {
    if (a != NULL)
        a->server_checks = checks;
}

void alerts_inherited_by(const struct alerts *a, const struct queue_view *q, struct buf *out) {
    if (a != NULL && may_inherit(q))
        (void)alert_routing_inherited(&a->routing, q->effective, out);
}

void alerts_applying_to(const struct alerts *a, const struct queue_view *q, struct buf *out) {
    (void)add_effective(a, q, out);
}

bool alerts_go_to_chat(const struct alerts *a, const struct queue_view *q) {
    return a != NULL && alert_routing_sends_all_to_chat(&a->routing, q->effective);
}

struct server_alerting alerts_describe(const struct alerts *a) {
    struct server_alerting facts = {0};
    if (a != NULL) {
        facts.covers_queues = a->defaults->count > 0;
        const struct reachability *receivers = alerts_post_reachability(a->post);
        facts.failing = receivers->items;
        facts.failing_count = receivers->count;
        facts.heartbeat_error_class = heartbeat_error_class(a->heartbeat);
        facts.reload_error = a->reload_error;
        facts.alerts = a;
        facts.snoozed_until = alerts_snoozed_until;
        facts.external_outage_since =
            server_alerts_problem_since(a->server, PROBLEM_EXTERNAL_ENDPOINTS, "");
        facts.has_external_relapse =
            server_alerts_problem_since(a->server, PROBLEM_EXTERNAL_ENDPOINTS,
                                        EXTERNAL_RELAPSE_SUBJECT) != 0;
        facts.backups = server_alerts_backup_expectation(a->server);
    }
    return facts;
}

bool alerts_snooze(struct alerts *a, struct span queue, int64_t now, int64_t until) {
    struct queue_view q;
    if (a == NULL || engine_queue_brief(a->service->engine, queue, &q) != OK)
        return false;
    struct watch *w = find(a, queue);
    if (w == NULL && !has_default(a, &q))
        return false;
    if (w == NULL)
        w = add_with_default(a, &q, now);
    update(a, w, now);
    if (w->alerts->count == 0)
        return false;
    alert_state_snooze(&w->state, until > now ? until : 0);
    save(a, w);
    return true;
}

int64_t alerts_snoozed_until(const struct alerts *a, struct span queue, int64_t now) {
    const struct watch *w = a == NULL || a->count == 0 ? NULL : find(a, queue);
    return w != NULL && w->state.snoozed_until > now ? w->state.snoozed_until : 0;
}

static bool can_send(const struct alerts *a) {
    return a != NULL && !a->service->is_outbound_off && !a->service->draining;
}

const char *alerts_test(struct alerts *a, struct span queue, struct span alerts, size_t index,
                        alerts_tested *done, void *ctx) {
    if (!can_send(a))
        return CANNOT_SEND;
    struct alert_list *list = alert_list_new(alerts);
    const char *refusal = index < list->count ? NULL : "the queue has no such alert";
    if (refusal == NULL) {
        const int64_t now = service_now(a->service);
        buf_clear(&a->body);
        watch_write_test(queue, list->items[index].kind, a->service->desk_url, now, &a->body);
        if (!queue_test_start(a->post, &list->items[index], hash64(queue, ~(uint64_t)now),
                              buf_span(&a->body), done, ctx))
            refusal = "the URL is invalid";
    }
    alert_list_unref(list);
    return refusal;
}

const char *alerts_test_receivers(struct alerts *a, int64_t hold_ms, delivery_test_done *done,
                                  void *ctx) {
    if (!can_send(a))
        return CANNOT_SEND;
    if (delivery_test_is_running(a->test))
        return "another test is running";
    for (size_t i = 0; i < a->defaults->count; i++) {
        const struct alert *alert = &a->defaults->items[i];
        delivery_test_add(a->test, receiver_role_of(alert->kind, false), alert);
    }
    return delivery_test_start(a->test, server_alerts_host(a->server), hold_ms, done, ctx);
}
