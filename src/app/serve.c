/* One server from start to end:
 *
 *   config -> open log (recover) -> listen -> "listening" -> turns ...
 *          -> SIGTERM: drain -> last commit -> exit 0
 *
 * A node of a cluster (app/cluster.h) listens first and stands by; what follows recovery comes when it leads.
 * When it stops leading, it frees everything except its settings and the loop, and starts again as a standby.
 *
 * A failing disk or damaged data ends it at once (log_fatal): what was acknowledged is on disk, the
 * rest was not acknowledged. */
#include "app/serve.h"

#include "alerts/alerts.h"
#include "app/preflight.h"
#include "app/recover.h"
#include "app/salvage.h"
#include "app/serve_int.h"
#include "app/staging.h"
#include "base/clock.h"
#include "base/commit.h"
#include "base/crash.h"
#include "base/limits.h"
#include "base/notify.h"
#include "base/time_zone.h"
#include "engine/health.h"
#include "engine/leader_audit.h"
#include "engine/lineage.h"
#include "engine/memory.h"
#include "engine/queues.h"
#include "engine/schedules.h"
#include "engine/topology.h"
#include "engine/upkeep.h"
#include "history/history.h"
#include "log/log_prefetch.h"
#include "net/conn.h"
#include "net/loop.h"
#include "net/time_share.h"
#include "net/tls.h"
#include "replica/files.h"
#include "replica/members.h"
#include "service/consumers/consumer.h"
#include "service/consumers/presence.h"
#include "service/diagnosis.h"
#include "service/dispatcher.h"
#include "service/failures.h"
#include "sources/runner/budget.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#define BEGIN_ROOM (64 * 1024)
#define HOUSEKEEPING_MS 1000
#define AWAY_MS 1500
#define DRAIN_LOOK_MS 20
#define STAND_BY_BYTES                                                                             \
    (1024 * 1024)          /* that a standby lets wait for the disk: nobody waits for it */
#define HAND_OVER_MS 200   /* for what is in flight when another node takes over */
#define DRAIN_DISK_MS 2000 /* for the last words to be written, once nothing else is waited for */

/* -- a turn ---------------------------------------------------------------------------------- */

static void serve(struct service *s) {
    struct serve *v = (struct serve *)(void *)((char *)s - offsetof(struct serve, service));
    consumers_serve(s->consumers);
    v->trim_at = engine_trim(s->engine, service_now(s));
}

static unsigned gauges(const struct service *s, struct gauge gauges[SERVICE_GAUGES]) {
    const struct serve *v =
        (const struct serve *)(const void *)((const char *)s - offsetof(struct serve, service));
    return fronts_gauges(&v->fronts, gauges);
}

static void plan_due(struct serve *v, int64_t now, int64_t at) {
    if (at == v->due_at && at > now)
        return;
    v->due_at = at;
    if (at == TIME_NEVER || v->service.test_clock)
        loop_timer_stop(&v->due);
    else
        loop_timer_start(&v->due, at > now ? at - now : 0);
}

/* What the engine has to do after a start goes on from turn to turn. */
static void begin_engine(struct serve *v, int64_t now) {
    if (v->has_begun || service_defers_background(&v->service))
        return;
    v->has_begun = !engine_begin(v->service.engine, now);
    if (!v->has_begun && log_has_room(v->service.log, LOG_USE_ACCEPT, BEGIN_ROOM))
        loop_again(v->service.loop); /* else when housekeeping comes by */
}

/* Housekeeping makes a turn of every second: when the last one is longer ago, the machine was frozen or
 * asleep, or the clock has jumped, and no worker was heard. */
static void look_for_absence(struct serve *v, int64_t now) {
    int64_t away_ms = now - v->turn_at;
    if (!v->service.test_clock && v->turn_at && away_ms > AWAY_MS) {
        log_warn("the server was unavailable for %" PRId64
                 " s: this time does not count against leases",
                 away_ms / 1000);
        engine_came_back(v->service.engine, now, away_ms);
    }
    v->turn_at = now;
}

static void on_serving_turn(struct serve *v) {
    int64_t now = service_now(&v->service);
    look_for_absence(v, now);
    if (service_system_time(&v->service) >= v->service.reauthorize_at) {
        v->service.reauthorize_at = TIME_NEVER;
        fronts_reauthorize(&v->fronts);
    }
    int64_t due = TIME_NEVER;
    begin_engine(v, now);
    if (v->cluster != NULL && v->has_begun)
        members_turn(cluster_replica(v->cluster));
    deployments_turn(&v->deployments, &v->service, now);
    if (!v->service.test_clock || now > 0) /* a test clock that was not set yet stands nowhere */
        due = engine_tick(v->service.engine, now);
    fronts_work(&v->fronts);
    consumers_work(v->service.consumers);
    struct time_share *share = loop_time_share(v->service.loop);
    consumers_serve_sliced(v->service.consumers, v->service.test_clock ? NULL : share);
    v->trim_at = engine_trim(v->service.engine, service_now(&v->service));
    int64_t fronts_due = fronts_turn(&v->fronts, now);
    resources_wake_replies(&v->service);
    alerts_turn(v->service.alerts, now);
    /* engine_begin releases all claims without a lease, so the dispatcher waits for it. */
    int64_t dispatch_due = v->has_begun ? dispatcher_turn(v->service.dispatcher, now) : TIME_NEVER;
    int64_t consumers_due = consumers_due_at(v->service.consumers, now);
    if (fronts_are_busy(&v->fronts) || dispatch_due <= now || consumers_due <= now)
        loop_again(v->service.loop);
    plan_due(v, now, MIN(MIN(due, fronts_due), MIN(MIN(dispatch_due, consumers_due), v->trim_at)));
    history_turn(v->service.history, now);
    if (engine_upgrade_letters(v->service.engine, now) ||
        engine_regroup_step(v->service.engine, now))
        loop_again(v->service.loop);
    if (engine_sort_retrying(v->service.engine, now))
        loop_again(v->service.loop);
    if (now > 0 && engine_review_health(v->service.engine, now))
        loop_again(v->service.loop);
    if (engine_evict(v->service.engine))
        loop_again(v->service.loop);
    if (engine_clean(v->service.engine)) {
        loop_again(v->service.loop);
        if (engine_compaction_is_behind(v->service.engine))
            time_share_hold(share);
    }
    commits_turn(&v->commits, v->service.draining, v->service.is_streamed);
    log_prefetch_turn(v->service.log, loop_now(v->service.loop));
    v->service.is_streamed = false;
    v->service.has_now = v->service.is_time_reset = false;
}

static void before_batch(struct commits *c) {
    const struct serve *v = (struct serve *)(void *)((char *)c - offsetof(struct serve, commits));
    if (!v->is_serving || v->is_resigning)
        return;
    alerts_scan_causes(v->service.alerts);
    engine_store_health(v->service.engine);
}

/* The turn that follows does the work. The timer can fire just before the wall clock reaches its time, and must then start again. */
static void on_due(struct loop_timer *t) {
    struct serve *v = (struct serve *)(void *)((char *)t - offsetof(struct serve, due));
    v->due_at = TIME_NEVER;
}

/* -- housekeeping ---------------------------------------------------------------------------- */

static void drain(struct serve *v, int64_t most_ms);

static void look_at_nodes(struct serve *v, bool is_full) {
    int64_t now = loop_now(v->service.loop);
    if (!v->is_serving) {
        leadership_stand_by(&v->leadership, v->cluster, now, fronts_are_cut_off(&v->fronts));
        return;
    }
    const char *successor = leadership_successor(&v->leadership, v->cluster, now, is_full);
    if (successor == NULL)
        return;
    snprintf(v->successor, sizeof v->successor, "%s", successor);
    v->is_handing_over = true;
    drain(v, HAND_OVER_MS);
}

static void on_housekeeping(struct loop_timer *t) {
    struct serve *v = (struct serve *)(void *)((char *)t - offsetof(struct serve, housekeeping));
    loop_timer_start(t, HOUSEKEEPING_MS);
    if (v->cluster != NULL)
        cluster_housekeeping(v->cluster);
    if (v->service.log == NULL)
        return;
    bool full = log_stats(v->service.log).full;
    if (full != v->said_full) {
        v->said_full = full;
        if (full)
            log_warn(
                "the disk is full: new messages are refused; settlements continue using reserved space");
        else
            log_info("disk space is available again");
    }
    if (full)
        log_look_for_room(v->service.log);
    if (v->cluster != NULL && !v->service.draining)
        look_at_nodes(v, full);
    if (v->is_serving && !v->is_resigning)
        clock_watch_turn(&v->clock, &v->service, v->config->clock_grace_ms);
    if (!v->service.draining)
        reload_check_again(&v->reload, v->config, v->tls);
    resources_limit_replies(&v->service, v->config->memory_bytes_max);
    resources_watch(&v->watch, &v->service);
    failures_turn(v->service.failures, loop_now(v->service.loop));
    if (v->is_serving && log_end(v->service.log) == v->end_seen)
        log_mark(v->service.log);
    v->end_seen = log_end(v->service.log);
}

/* -- stopping -------------------------------------------------------------------------------- */

/* Clients of other nodes wait for a stopping leader, and for a stopping standby that wins an election. */
static void shorten_drain(struct serve *v) {
    int64_t soon = loop_now(v->service.loop) + HAND_OVER_MS;
    if (v->drain_until > soon && (!v->is_serving || cluster_has_successor(v->cluster)))
        v->drain_until = soon;
}

static void on_drain(struct loop_timer *t) {
    struct serve *v = (struct serve *)(void *)((char *)t - offsetof(struct serve, drain));
    if (v->cluster != NULL)
        shorten_drain(v);
    if (serve_watch_disk(v)) /* nothing in flight can finish */
        v->drain_until = MIN(v->drain_until, loop_now(v->service.loop));
    bool late = loop_now(v->service.loop) >= v->drain_until;
    bool quiet =
        fronts_inflight(&v->fronts) == 0 && fronts_connections(&v->fronts) == 0 &&
        (!v->is_serving || (dispatcher_is_idle(v->service.dispatcher) &&
                            history_is_over(v->service.history, service_now(&v->service))));
    if (!v->is_serving && (quiet || late)) {
        loop_stop(v->service.loop);
        return;
    }
    if (quiet || late) {
        v->is_resigning = v->cluster != NULL;
        log_mark(v->service.log);
        size_t unwritten = log_unsynced_bytes(v->service.log);
        /* A disk that has no room keeps nobody for ever. */
        bool is_written =
            unwritten == 0 || loop_now(v->service.loop) >= v->drain_until + DRAIN_DISK_MS;
        if (is_written && (v->cluster == NULL || cluster_resign(v->cluster, v->successor))) {
            if (unwritten > 0)
                log_warn("stopping with %zu bytes that are not on disk: nothing in them was "
                         "acknowledged",
                         unwritten);
            if (late && !quiet)
                log_warn("stopping with %u requests unanswered", fronts_inflight(&v->fronts));
            loop_stop(v->service.loop);
            return;
        }
    }
    loop_timer_start(t, DRAIN_LOOK_MS);
}

static void drain(struct serve *v, int64_t most_ms) {
    v->service.draining = true;
    v->drain_until = loop_now(v->service.loop) + most_ms;
    fronts_drain(&v->fronts);
    if (v->is_serving)
        alerts_drain(v->service.alerts);
    loop_timer_start(&v->drain, 0);
}

static void on_signal(void *ctx, int number) {
    struct serve *v = ctx;
    if (v->service.draining && !v->is_handing_over)
        return;
    v->is_handing_over = false;
    notify("STOPPING=1\n"
           "STATUS=finishing in-flight requests");
    log_info("%s: finishing in-flight requests", number == SIGINT ? "SIGINT" : "SIGTERM");
    if (!v->service.draining)
        drain(v, LIMIT_DRAIN_MS);
}

/* -- starting -------------------------------------------------------------------------------- */

static bool has_required_data(const struct serve *v) {
    struct trouble t;
    bool ok = preflight_required_data(v->config, &t);
    if (!ok)
        log_error("%s", t.text);
    return ok;
}

static void report_data_directory(const struct serve *v) {
    char *absolute = realpath(v->config->data, NULL);
    log_info("using the data directory %s", absolute != NULL ? absolute : v->config->data);
    free(absolute);
}

static void suggest_init(const struct config *c) {
    const struct alerts_settings *a = &c->alerts;
    if (!c->defaults.values.protects &&
        a->receivers[RECEIVER_PAGER].n + a->receivers[RECEIVER_CHAT].n == 0)
        log_info(
            "this server protects no queue by default and has no pager or chat: `nixie init DIR` sets up the recommended configuration");
}

static void report_findings(const struct log_findings *f, const struct engine *e, int64_t us) {
    struct engine_stats s = engine_stats(e);
    log_info("recovered %" PRIu64 " queues and %" PRIu64 " messages from %" PRIu64
             " records%s in %" PRId64 " ms",
             s.queues, s.messages, f->records, checkpoint_use(e).begin ? " and a checkpoint" : "",
             us / 1000);
    if (f->torn_bytes)
        log_warn("cut off a torn tail of %" PRIu64 " bytes at position %" PRIu64
                 ": the server was stopped while writing; nothing in it was acknowledged",
                 f->torn_bytes, f->torn_position);
}

/* Where nobody asked for more than over HTTP, it is as much as the segments hold: what dies on its
 * arrival is written twice. */
static void fit_payloads(struct service_limits *l, const struct log *log) {
    size_t most = log_frame_bytes_max(log) / 2;
    most = most > LIMIT_AROUND_PAYLOAD ? most - LIMIT_AROUND_PAYLOAD : 0;
    if (l->payload_bytes_most > most)
        l->payload_bytes_most = most > l->payload_bytes_max ? most : l->payload_bytes_max;
}

/* An empty engine, and what its log is to be opened with. */
static bool prepare(struct serve *v, uint64_t *ret_seed, struct log_config *ret) {
    const char *mixture = staging_explain_mixture(v->config->data);
    int e = log_dir_open(v->config->data, &v->dir);
    if (e < 0 || mixture != NULL) {
        log_error("data directory %s: %s", v->config->data, e < 0 ? strerror(-e) : mixture);
        return false;
    }
    if (getrandom(ret_seed, sizeof *ret_seed, 0) != sizeof *ret_seed)
        *ret_seed = (uint64_t)clock_now_ms();
    v->service.engine = engine_new(*ret_seed);
    engine_expect_policy_defaults(v->service.engine, &v->config->defaults);
    *ret = (struct log_config){
        .io = &log_io_posix,
        .io_ctx = v->dir,
        .segment_bytes = v->config->segment_bytes,
        .bytes_max = v->config->data_bytes_max,
        .skip_sync = v->config->durability_none,
    };
    return true;
}

static bool open_log(struct serve *v) {
    uint64_t seed;
    struct log_config config;
    if (!prepare(v, &seed, &config))
        return false;
    if (files_is_node(config.io, config.io_ctx)) {
        log_error(
            "data directory %s: it belongs to a node of a cluster: start it with --cluster and "
            "--node (or convert it with `nixie cluster leave`)",
            v->config->data);
        return false;
    }
    struct log_findings findings;
    struct log_trouble trouble;
    int64_t begin = clock_monotonic_us();
    enum err r = recover_to_serve(v->service.engine, &config, &v->service.log, &findings, &trouble);
    if (r != OK) {
        const char *other = r == ERR_CORRUPT ? staging_explain(v->config->data) : NULL;
        const char *hint = r == ERR_CORRUPT ? "; " SALVAGE_HINT
                           : r == ERR_VERSION
                               ? "; if it was not, its header is damaged: " SALVAGE_HINT
                               : "";
        log_error("data directory %s: %s%s%s", v->config->data, trouble.text, other ? "; " : "",
                  other ? other : hint);
        return false;
    }
    report_findings(&findings, v->service.engine, clock_monotonic_us() - begin);
    commits_start(&v->commits, v->service.log);
    return true;
}

static void log_setting_error(const struct serve *v, struct trouble *t) {
    settings_add_place(v->config->settings, t);
    log_error("%s", t->text);
}

static bool open_tls(struct serve *v) {
    struct trouble t;
    bool ok = reload_open_tls(v->config, &v->tls, &t);
    if (!ok)
        log_setting_error(v, &t);
    else if (!preflight_certificate(v->config, v->tls, &t))
        log_warn("%s", t.text);
    serve_update_certificate_status(v);
    return ok;
}

static bool has_large_segments(const struct serve *v) {
    struct trouble t;
    bool ok = preflight_payload(v->config, log_frame_bytes_max(v->service.log), &t);
    if (!ok)
        log_setting_error(v, &t);
    return ok;
}

static void on_disconnect(void *consumers, const char *peer) {
    consumers_note_disconnect(consumers, peer);
}

static void wake_loop(void *loop) {
    loop_wake(loop);
}

/* With the test clock, everything that is due must finish within the request that sets the time. */
static void start_prefetch(struct service *s) {
    const struct prefetch_config config = {.is_cached = log_io_posix_is_cached,
                                           .now_us = clock_monotonic_us,
                                           .slice_us = &loop_time_share(s->loop)->slice_us,
                                           .wake = wake_loop,
                                           .ctx = s->loop};
    if (!s->test_clock)
        log_prefetch_start(s->log, &config);
}

/* All that is there was read: this server goes on with it. */
static bool begin_serving(struct serve *v) {
    engine_attach(v->service.engine, v->service.log);
    engine_set_policy_defaults(v->service.engine, &v->config->defaults);
    start_prefetch(&v->service);
    workers_init(&v->service.workers, v->service.engine);
    if (!has_large_segments(v))
        return false;
    fit_payloads(&v->service.limits, v->service.log);
    clock_watch_start(&v->clock, &v->service, v->config->clock_grace_ms);
    engine_came_back(v->service.engine, service_now(&v->service), 0);
    engine_keep_succeeded(v->service.engine, v->config->succeeded_percent);
    engine_set_compaction_ratio(v->service.engine, v->config->compaction_ratio);
    engine_set_time_zones(v->service.engine, time_zone_load);
    engine_limit_reports(v->service.engine, v->config->reports);
    resources_limit_memory(&v->service, v->config->memory_bytes_max);
    begin_engine(v, service_now(&v->service));
    v->service.consumers = consumers_new(&v->service);
    v->service.presences = presences_new(&v->service, consumers_isolation(v->service.consumers));
    conn_observe_closes(v->service.loop, on_disconnect, v->service.consumers);
    v->service.dispatcher = dispatcher_new(&v->service);
    v->service.diagnoses = diagnoses_new(&v->service);
    v->service.alerts = alerts_new(&v->service, &v->config->alerts);
    alerts_set_reload_error(v->service.alerts, v->reload.error_place);
    v->service.history = history_new(&v->service);
    v->is_serving = true;
    return fronts_start(&v->fronts, &v->service, v->tls);
}

/* A cluster node records no start, because the topic returns the data that its disk has lost. */
static bool begin_standalone(struct serve *v) {
    if (!open_log(v))
        return false;
    const uint64_t position = log_end(v->service.log);
    if (!begin_serving(v))
        return false;
    engine_record_start(v->service.engine, service_now(&v->service), position);
    return true;
}

/* -- in a cluster ---------------------------------------------------------------------------- */

static void stop(struct serve *v, bool has_failed) {
    v->has_failed = has_failed;
    loop_stop(v->service.loop);
}

static void lead(struct serve *v) {
    if (!engine_is_whole(v->service.engine)) {
        log_error("cluster: the log refers to unknown messages or queues");
        stop(v, true);
    } else if (!begin_serving(v)) {
        stop(v, true);
    } else { /* a full disk must not keep a node from leading */
        struct cluster_view view;
        cluster_look(v->cluster, &view);
        (void)!engine_leader_elected(v->service.engine, service_now(&v->service),
                                     span_str(view.name));
    }
}

/* Listens, and reads what is there; the rest comes with the turns. */
static bool stand_by(struct serve *v) {
    uint64_t seed;
    struct log_config config;
    if (!prepare(v, &seed, &config) || !fronts_stand_by(&v->fronts, &v->service))
        return false;
    v->cluster = cluster_new(v->config, v->tls, &v->service, &v->fronts, &config, seed);
    v->service.cluster = &serve_cluster_calls;
    return v->cluster != NULL;
}

static void work_in_cluster(struct serve *v) {
    struct cluster *c = v->cluster;
    enum cluster_role role = cluster_turn(c);
    if (v->is_handing_over && !v->service.draining)
        drain(v, HAND_OVER_MS); /* whoever is connected has a moment to be answered */
    if (v->service.log == NULL && cluster_log(c) != NULL) {
        v->service.log = cluster_log(c);
        commits_start(&v->commits, v->service.log);
        if (!has_large_segments(v)) { /* now, and not when it should lead */
            stop(v, true);
            return;
        }
    }
    if (role == CLUSTER_LEADS)
        commits_confirmed(&v->commits);
    if (role == CLUSTER_WON && !v->service.draining)
        lead(v);
    if (role == CLUSTER_FAILED)
        stop(v, true);
    if (role == CLUSTER_OVER) {
        v->is_handing_over |= !v->service.draining;
        v->service.draining = true;
        v->is_resigning = v->is_serving;
        loop_stop(v->service.loop);
    }
}

static void on_turn(void *ctx) {
    struct serve *v = ctx;
    bool is_hung = serve_watch_disk(v);
    if (v->cluster != NULL)
        work_in_cluster(v);
    if (is_hung) { /* deliveries and compaction read from the disk, which would block the loop */
        v->service.has_now = false;
        return;
    }
    if (v->is_resigning)
        commits_turn(&v->commits, true, false);
    else if (v->is_serving)
        on_serving_turn(v);
    else if (v->service.log != NULL && log_unsynced_bytes(v->service.log) > STAND_BY_BYTES)
        commits_turn(&v->commits, false, false); /* else with the look for room, once a second */
    checkpoints_turn(&v->checkpoints, &v->service);
    scrubber_turn(v->scrubber, &v->service, v->config, v->dir);
}

static void init(struct serve *v) {
    v->service.test_clock = v->config->test_clock;
    v->service.limits = v->config->limits;
    serve_apply_settings(v);
    v->service.serve = serve;
    v->service.gauges = gauges;
    v->due_at = v->trim_at = TIME_NEVER;
    barrier_init(&v->service.barrier);
    loop_on_turn(v->service.loop, on_turn, v);
    v->service.failures = failures_new();
    commits_init(&v->commits, v->service.loop, &v->service.barrier);
    v->commits.before_batch = before_batch;
    loop_timer_init(v->service.loop, &v->due, on_due);
    loop_timer_init(v->service.loop, &v->housekeeping, on_housekeeping);
    loop_timer_init(v->service.loop, &v->drain, on_drain);
    /* Two protocols listen, and a standby needs two descriptors for each connection. */
    resources_raise_descriptors(v->config->limits.connections_max * 4);
}

static void release(struct serve *v) {
    v->service.draining = true; /* for signals that arrive meanwhile */
    if (v->service.consumers != NULL)
        conn_observe_closes(v->service.loop, NULL, NULL);
    fronts_stop(&v->fronts);
    v->commits.before_batch = NULL;
    alerts_free(v->service.alerts);
    dispatcher_free(v->service.dispatcher);
    presences_free(v->service.presences);
    consumers_free(v->service.consumers);
    serve_await_disk(v);
    scrubber_pause(v->scrubber);
    commits_release(&v->commits);
    if (v->is_handing_over && !v->has_failed)
        v->has_failed = !cluster_prepare_restart(v->cluster);
    cluster_free(v->cluster);
    failures_free(v->service.failures, loop_now(v->service.loop));
    loop_timer_close(&v->due);
    loop_timer_close(&v->housekeeping);
    loop_timer_close(&v->drain);
    diagnoses_stop(v->service.diagnoses);
    loop_finish_asides(v->service.loop);
    checkpoints_release(&v->checkpoints);
    diagnoses_free(v->service.diagnoses);
    history_free(v->service.history);
    workers_release(&v->service.workers);
    engine_free(v->service.engine);
    log_free(v->service.log);
    log_dir_free(v->dir);
}

/* Runs the server until it stops. Returns true if it is to run again, as a standby. */
static bool run(struct serve *v, bool is_first) {
    *v = (struct serve){.service.loop = v->reload.loop,
                        .config = v->config,
                        .tls = v->tls,
                        .certificate_names = v->certificate_names,
                        .fronts = v->fronts,
                        .scrubber = v->scrubber,
                        .reload = v->reload,
                        .is_reload_due = v->is_reload_due,
                        .leadership = v->leadership};
    init(v);
    bool is_node = v->config->cluster.brokers != NULL;
    bool ok = (!is_first || (has_required_data(v) && open_tls(v))) &&
              (is_node ? stand_by(v) : begin_standalone(v));
    v->has_failed = !ok;
    if (ok && is_first) {
        report_data_directory(v);
        preflight_mark_data_used(v->config);
        suggest_init(v->config);
        loop_on_signal(v->service.loop, SIGTERM, on_signal, v);
        loop_on_signal(v->service.loop, SIGINT, on_signal, v);
        loop_on_signal(v->service.loop, SIGHUP, serve_on_hangup, v);
    }
    if (ok) {
        loop_timer_start(&v->housekeeping, HOUSEKEEPING_MS);
        fronts_say_where(&v->fronts);
        if (v->is_reload_due)
            serve_on_hangup(v, SIGHUP);
        loop_run(v->service.loop);
        log_info("%s",
                 v->is_handing_over && !v->has_failed ? "restarting as a standby" : "stopped");
    }
    if (v->is_serving)
        leadership_lost(&v->leadership, loop_now(v->service.loop), false);
    release(v);
    return v->is_handing_over && !v->has_failed;
}

static void log_version(const struct config *c) {
    const struct log_field fields[] = {{.name = "version", .text = span_str(NIXIE_VERSION)},
                                       {.name = "commit", .text = span_str(build_commit)}};
    log_format_set(c->log_format);
    log_level_set(c->log_level);
    log_fields(LOG_LEVEL_INFO, "starting nixie", fields, sizeof fields / sizeof *fields);
}

int serve_main(int argc, char **argv) {
    struct serve v = {.reload = {.argc = argc, .argv = argv, .done = serve_on_reloaded}};
    struct trouble t;
    crash_install();
    v.config = config_read(&v.fronts, argc, argv, &t);
    if (v.config == NULL) {
        fprintf(stderr, "nixie serve: %s\n", t.text);
        return 2;
    }
    if (v.config->settings->asks_for_help || v.config->is_check)
        return serve_check(&v);
    log_version(v.config);
    signal(SIGHUP, SIG_IGN); /* until serve_on_hangup */
    source_budget_prepare_process();
    v.reload.loop = loop_new();
    v.scrubber = scrubber_new(v.reload.loop, &v.config->cluster);
    v.leadership.is_preferred = v.config->cluster.is_preferred_leader;
    bool is_first = true;
    while (run(&v, is_first))
        is_first = false;
    scrubber_free(v.scrubber);
    loop_free(v.reload.loop);
    fronts_free(&v.fronts);
    tls_context_free(v.tls);
    certificate_names_release(&v.certificate_names);
    config_free(v.config);
    return v.has_failed ? 1 : 0;
}
