/* Keeps one runner for each stored source. A runner whose definition has changed closes first, and its successor
 * starts only then, so that two never read the same source. The loop does not wait for a thread until shutdown.
 * A source that the budget does not admit takes no turns, and so starts no thread, until it fits. */
#include "sources/runner/runner.h"

#include "base/logging.h"
#include "base/mem.h"
#include "credentials/ambient.h"
#include "engine/clock_guard.h"
#include "engine/lanes.h"
#include "engine/memory.h"
#include "engine/sources.h"
#include "net/loop.h"
#include "service/front.h"
#include "sources/auth.h"
#include "sources/runner/budget.h"
#include "sources/runner/outbox_catch_up.h"
#include "sources/runner/request.h"

#include <stdlib.h>

#define TICK_MS 100
#define ADMIT_MS 1000
#define CLOSE_GRACE_MS 5000 /* for outstanding acknowledgements and confirmations */

struct source {
    struct runner runner;
    struct source *next;
    bool is_idle;          /* it takes a turn only at each tick, until it has work */
    int64_t interrupt_at;  /* closing */
    int64_t waiting_since; /* for room in the budget; 0: admitted */
    char shortage[SOURCE_TEXT_MAX];
};

struct sources {
    struct service *service;
    struct source *first;
    struct source_requests requests;
    struct catch_ups catch_ups;
    struct loop_timer tick;
    int64_t tick_at, admit_at;
    struct barrier_waiter commit;
    bool is_disabled;
    bool had_room; /* on the disk and in memory, in the last iteration */
};

/* -- runners --------------------------------------------------------------------------------- */

static struct source *find(const struct sources *all, struct span name) {
    struct source *s = all->first;
    while (s != NULL && !span_equal(s->runner.name, name))
        s = s->next;
    return s;
}

const struct runner *sources_find_runner(const struct sources *all, struct span name) {
    const struct source *s = find(all, name);
    return s ? &s->runner : NULL;
}

const struct runner *sources_find_reader(const struct sources *all, const char *table_id) {
    for (const struct source *s = all->first; s != NULL; s = s->next)
        if (strcmp(s->runner.table_id, table_id) == 0)
            return &s->runner;
    return NULL;
}

static struct source_budget budget_of(const struct sources *all) {
    struct source_budget budget = source_budget_read();
    for (const struct source *s = all->first; s != NULL; s = s->next)
        if (s->waiting_since == 0)
            source_budget_charge(&budget, s->runner.definition->connector);
    return budget;
}

bool sources_have_room(const struct sources *all, const struct connector *connector,
                       char *ret_reason) {
    const struct source_budget budget = budget_of(all);
    return source_budget_allows(&budget, connector, ret_reason);
}

/* Call it when the set of running sources may have changed. */
static void share_memory(struct sources *all) {
    const struct source_budget budget = budget_of(all);
    for (struct source *s = all->first; s != NULL; s = s->next)
        atomic_store(&s->runner.is_memory_tight, source_budget_is_tight(&budget));
}

static void admit_waiting(struct sources *all) {
    all->admit_at = loop_now(all->service->loop) + ADMIT_MS;
    for (struct source *s = all->first; s != NULL; s = s->next) {
        if (s->waiting_since &&
            sources_have_room(all, s->runner.definition->connector, s->shortage)) {
            s->waiting_since = 0;
            share_memory(all);
            log_info("source %s: starts, because there is room now", s->runner.definition->name);
        }
    }
}

static void source_start(struct sources *all, const struct source_view *v) {
    struct field_errors errors = {0};
    struct source_definition *d = source_definition_new(v->name, v->definition, &errors);
    if (d == NULL) {
        log_error("source %.*s cannot run on this server: %s %s", (int)v->name.n,
                  (const char *)v->name.p, errors.items[0].field, errors.items[0].message);
        return;
    }
    struct source *s = mem_alloc(sizeof *s);
    s->runner = (struct runner){.service = all->service,
                                .definition = d,
                                .name = span_str(d->name),
                                .is_paused = v->is_paused || all->is_disabled,
                                .progress.lag = -1,
                                .stalls.max = SIZE_MAX,
                                .stored_end = service_position(all->service)};
    s->runner.reader_type = d->connector->is_outbox ? &outbox_reader : &broker_reader;
    s->runner.reader = s->runner.reader_type->create(&s->runner);
    source_sender_new(&s->runner);
    source_watcher_new(&s->runner);
    schema_fetcher_new(&s->runner);
    if (!sources_have_room(all, d->connector, s->shortage)) {
        s->waiting_since = service_now(all->service);
        log_warn("source %s: %s", d->name, s->shortage);
    }
    s->next = all->first;
    all->first = s;
}

static void source_close(struct source *s) {
    if (!s->runner.is_closing)
        s->interrupt_at = loop_now(s->runner.service->loop) + CLOSE_GRACE_MS;
    s->runner.is_closing = true;
}

static void source_interrupt(struct source *s) {
    for (size_t i = 0; i < PART_COUNT; i++)
        atomic_store(&s->runner.sessions[i]->is_stopping, true);
}

/* Every letter in a rebuilt lane counts as a possible repeat, so a successor inherits lanes without a round in progress. */
static void source_free(struct source *s, bool has_successor) {
    if (!has_successor || source_sender_is_settling(s->runner.sender))
        engine_lanes_forget(s->runner.service->engine, s->runner.name);
    s->runner.reader_type->destroy(s->runner.reader);
    source_sender_free(s->runner.sender);
    source_watcher_free(s->runner.watcher);
    schema_fetcher_free(s->runner.fetcher);
    source_definition_free(s->runner.definition);
    buf_release(&s->runner.stalls);
    free(s);
}

bool sources_are_disabled(const struct service *service) {
    return service->is_outbound_off || engine_holds_outbound(service->engine);
}

void sources_refresh(struct sources *all) {
    const struct service *service = all->service;
    bool closes_all = service->draining || (sources_are_disabled(service) && !all->is_disabled);
    all->is_disabled = sources_are_disabled(service);
    struct source_view v;
    for (struct source *s = all->first; s != NULL; s = s->next) {
        s->is_idle = false;
        if (closes_all || !engine_source(service->engine, s->runner.name, &v) ||
            !span_equal(v.text, buf_span(&s->runner.definition->text)))
            source_close(s);
        else
            s->runner.is_paused = v.is_paused || all->is_disabled;
    }
    for (size_t i = 0; !service->draining && engine_source_at(service->engine, i, &v); i++)
        if (find(all, v.name) == NULL)
            source_start(all, &v);
    share_memory(all);
    catch_up_notify(all);
    loop_again(service->loop);
}

static bool is_settling(const struct runner *r) {
    return r->reader_type->is_settling(r->reader) || source_sender_is_settling(r->sender);
}

/* Live topics and write-backs follow each change of their queue, so such a source is never idle. */
static bool may_idle(struct runner *r) {
    const struct source_config *config = &r->definition->config;
    if (r->is_closing || config->live.count > 0 || config->dlt != NULL)
        return false;
    for (size_t i = PART_READER + 1; i < PART_COUNT; i++)
        if (r->sessions[i]->is_busy)
            return false;
    return !is_settling(r) && service_is_committed(r->service, r->stored_end);
}

/* The short turn of an idle source. Returns false if it has work. */
static bool stays_idle(struct runner *r) {
    const struct source_session *reader = r->sessions[PART_READER];
    schema_fetcher_turn(r->fetcher);
    return !r->sessions[PART_FETCHER]->is_busy && !atomic_load(&r->has_batch) &&
           !(reader->is_busy && atomic_load(&reader->has_returned)) &&
           !engine_lanes_have_letters(r->service->engine, r->name);
}

/* Returns true once the source has closed. */
static bool source_turn(struct sources *all, struct source *s, bool is_tick) {
    struct runner *r = &s->runner;
    if (s->waiting_since)
        return r->is_closing;
    if (s->is_idle && !is_tick && stays_idle(r))
        return false;
    source_sender_turn(r->sender);
    r->reader_type->turn(r->reader);
    source_watcher_turn(r->watcher);
    schema_fetcher_turn(r->fetcher);
    if (all->commit.link == NULL && !service_is_committed(r->service, r->stored_end))
        service_wait(r->service, &all->commit);
    s->is_idle = is_tick && may_idle(r);
    if (!r->is_closing)
        return false;
    if (loop_now(r->service->loop) >= s->interrupt_at || !is_settling(r))
        source_interrupt(s);
    for (size_t i = 0; i < PART_COUNT; i++)
        if (r->sessions[i]->is_busy || r->sessions[i]->handle != NULL)
            return false;
    return true;
}

/* -- status ---------------------------------------------------------------------------------- */

const char *source_state_name(enum source_state state) {
    static const char *const names[] = {"starting", "running", "paused",
                                        "full",     "failing", "disabled"};
    return names[state];
}

static struct source_status status_of(const struct sources *all, const struct source *s,
                                      bool is_paused) {
    const struct runner *r = &s->runner;
    struct source_status status = {
        .name = r->definition->name,
        .kind = r->definition->connector->name,
        .removes_records = r->definition->connector->removes_records,
        .is_held = engine_holds_outbound(r->service->engine),
        .is_paused = all->is_disabled || is_paused,
        .is_stalled = r->progress.is_stalled,
        .lag = r->progress.lag,
        .is_outbox = r->definition->connector->is_outbox,
        .is_overdue = r->overdue[0] != '\0' && r->oldest_row_at != 0,
        .oldest_row_at = r->oldest_row_at,
        .unsent = engine_outbound_count(r->service->engine, r->name),
        .error = s->waiting_since ? s->shortage : "",
        .failing_since = s->waiting_since,
        .warning = r->progress.warning[0] != '\0' ? r->progress.warning : r->registry_warning,
        .totals = r->totals,
        .credentials = r->definition->config.credentials,
        .registry_credentials = r->definition->config.registry_credentials,
        .may_miss_stalls = r->definition->config.watch.count > 0 && !r->has_watched_long_enough,
        .stalls = r->stalls.n > 0 ? buf_span(&r->stalls) : span_str("[]")};
    for (size_t i = 0; i < PART_COUNT; i++) {
        status.totals.errors += r->sessions[i]->errors;
        if (status.error[0] == '\0' && !r->is_closing && !r->is_paused) {
            status.error = r->sessions[i]->error;
            status.failing_since = r->sessions[i]->failing_since;
        }
    }
    if (r->queue_error[0] != '\0' && status.error[0] == '\0' && !r->is_closing && !r->is_paused) {
        status.error = r->queue_error;
        status.failing_since = r->queue_error_since;
    }
    if (status.is_overdue && status.error[0] == '\0') {
        status.error = r->overdue;
        status.failing_since = r->overdue_since;
    }
    if (status.is_paused && !status.is_overdue)
        status.state = all->is_disabled ? SOURCE_DISABLED : SOURCE_PAUSED;
    else if (status.error[0] != '\0')
        status.state = SOURCE_FAILING;
    else if (r->is_full && !r->is_closing)
        status.state = SOURCE_FULL;
    else
        status.state = r->is_connected && !r->is_closing ? SOURCE_RUNNING : SOURCE_STARTING;
    return status;
}

bool sources_status(const struct sources *all, struct span name, struct source_status *ret) {
    const struct source *s = all ? find(all, name) : NULL;
    struct source_view v;
    if (s == NULL || !engine_source(all->service->engine, name, &v))
        return false;
    *ret = status_of(all, s, v.is_paused);
    return true;
}

bool sources_status_at(const struct sources *all, size_t index, struct source_status *ret) {
    struct source_view v;
    for (const struct source *s = all ? all->first : NULL; s != NULL; s = s->next) {
        if (engine_source(all->service->engine, s->runner.name, &v) && index-- == 0) {
            *ret = status_of(all, s, v.is_paused);
            return true;
        }
    }
    return false;
}

void sources_share_credentials(const struct sources *all, struct source_definition *d) {
    const struct source *s = find(all, span_str(d->name));
    if (s != NULL && span_equal(buf_span(&d->text), buf_span(&s->runner.definition->text)))
        source_auth_share(&d->config, &s->runner.definition->config);
}

void sources_forget_missing_queues(struct sources *all, struct span name) {
    struct source *s = find(all, name);
    if (s != NULL)
        s->runner.forgets_missing_queues = s->runner.queue_error[0] != '\0';
}

struct source_requests *sources_requests(struct sources *all) {
    return &all->requests;
}

struct catch_ups *sources_catch_ups(struct sources *all) {
    return &all->catch_ups;
}

struct service *sources_service(const struct sources *all) {
    return all->service;
}

/* -- settings -------------------------------------------------------------------------------- */

enum { SET_AMBIENT_CLOUDS, SET_AMBIENT_HOSTS, SETTING_COUNT };

struct sources_settings {
    const char *values[SETTING_COUNT];
};

static const struct setting rows[] = {
    {.name = "ambient-credentials",
     .value = "LIST",
     .id = SET_AMBIENT_CLOUDS,
     .traits = SETTING_LIVE,
     .otherwise = "none",
     .help = "clouds whose machine identity sources may use: aws, google, azure"},
    {.name = AMBIENT_HOSTS_SETTING,
     .value = "LIST",
     .id = SET_AMBIENT_HOSTS,
     .traits = SETTING_LIVE,
     .help = "hosts that may receive that identity, besides the cloud's own services"},
    {0},
};

static void *settings_new(struct identities *unused) {
    (void)unused;
    return mem_alloc(sizeof(struct sources_settings));
}

static bool set(void *settings, int id, const char *text, struct trouble *t) {
    ((struct sources_settings *)settings)->values[id] = text;
    return (id == SET_AMBIENT_CLOUDS ? ambient_check_clouds : ambient_check_hosts)(text, t->text);
}

/* Returns true if they have changed. */
static bool apply_settings(const struct sources_settings *s) {
    return ambient_configure(s->values[SET_AMBIENT_CLOUDS], s->values[SET_AMBIENT_HOSTS]);
}

/* -- the server's hooks ------------------------------------------------------------------------ */

/* These two only cause a loop iteration. */
static void on_tick(struct loop_timer *t) {
    (void)t;
}

static void on_commit(struct barrier_waiter *w) {
    (void)w;
}

static void *on_start(struct service *service, const void *settings) {
    (void)apply_settings(settings);
    struct sources *all = mem_alloc(sizeof *all);
    all->service = service;
    all->commit.done = on_commit;
    loop_timer_init(service->loop, &all->tick, on_tick);
    service->sources = all;
    sources_refresh(all);
    return all;
}

static void on_work(void *self) {
    struct sources *all = self;
    if (all->is_disabled != sources_are_disabled(all->service))
        sources_refresh(all);
    source_requests_turn(&all->requests);
    const bool has_room = all->first != NULL && service_has_room(all->service) &&
                          !engine_memory_is_full(all->service->engine);
    const bool is_tick = loop_now(all->service->loop) >= all->tick_at || has_room != all->had_room;
    all->had_room = has_room;
    bool has_closed = false;
    for (struct source **link = &all->first, *s; (s = *link) != NULL;) {
        if (source_turn(all, s, is_tick)) {
            *link = s->next;
            struct source_view successor;
            source_free(s, engine_source(all->service->engine, s->runner.name, &successor));
            has_closed = true;
        } else {
            link = &s->next;
        }
    }
    if (has_closed)
        sources_refresh(all);
    if (has_closed || loop_now(all->service->loop) >= all->admit_at)
        admit_waiting(all);
    if (all->first != NULL && is_tick) {
        all->tick_at = loop_now(all->service->loop) + TICK_MS;
        loop_timer_start(&all->tick, TICK_MS);
    }
}

static void on_reload(void *self, const void *settings) {
    struct sources *all = self;
    const bool has_changed = apply_settings(settings);
    /* Open connections must not outlive their permission. */
    for (struct source *s = all->first; has_changed && s != NULL; s = s->next) {
        const struct credential_provider *p = s->runner.definition->config.credentials;
        if (p && ambient_is_used(credential_provider_method(p), credential_provider_config(p)))
            source_close(s);
    }
    sources_refresh(all);
}

static void on_drain(void *self) {
    sources_refresh(self);
}

static unsigned count_inflight(const void *self) {
    unsigned count = 0;
    for (const struct source *s = ((const struct sources *)self)->first; s != NULL; s = s->next)
        count += is_settling(&s->runner);
    return count;
}

static void on_free(void *self) {
    struct sources *all = self;
    for (struct source *s = all->first; s != NULL; s = s->next)
        source_interrupt(s);
    for (struct source *s; (s = all->first) != NULL;) {
        all->first = s->next;
        source_free(s, false);
    }
    source_requests_release(&all->requests);
    barrier_cancel(&all->service->barrier, &all->commit);
    loop_timer_close(&all->tick);
    all->service->sources = NULL;
    free(all);
}

const struct front sources_front = {
    .name = "sources",
    .rows = rows,
    .settings_new = settings_new,
    .set = set,
    .settings_free = free,
    .start = on_start,
    .reload = on_reload,
    .work = on_work,
    .drain = on_drain,
    .inflight = count_inflight,
    .free = on_free,
};
