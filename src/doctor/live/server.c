#include "doctor/live/server.h"

#include "base/clock.h"
#include "doctor/damage.h"
#include "doctor/live/backup.h"
#include "doctor/live/clock.h"
#include "doctor/live/cluster.h"
#include "doctor/live/compaction.h"
#include "doctor/live/credentials.h"
#include "doctor/live/error_reports.h"
#include "doctor/live/external_endpoints.h"
#include "doctor/live/receivers.h"
#include "doctor/live/refusals.h"
#include "doctor/live/scrub.h"
#include "doctor/live/sources.h"
#include "doctor/live/tokens.h"
#include "doctor/no_effect.h"
#include "doctor/resources.h"
#include "engine/damage.h"
#include "engine/memory.h"
#include "engine/queues.h"
#include "engine/topology.h"
#include "engine/upkeep.h"
#include "log/log_damage.h"
#include "model/policy/alert.h"
#include "service/cluster.h"
#include "service/identity.h"
#include "service/service.h"

static void server_findings(const struct service *s, int64_t now, doctor_found *found, void *ctx) {
    const struct doctor_server facts = {
        .is_disk_full = !service_has_room(s),
        .is_open_to_all = s->is_open,
        .clock_behind_ms = s->test_clock ? 0 : now - clock_now_ms(),
        .audit_entries = engine_stats(s->engine).audit_entries,
    };
    doctor_check_server(&facts, found, ctx);
}

static uint64_t less_margin(uint64_t bytes, unsigned percent) {
    return bytes - bytes / 100 * percent;
}

static void resource_findings(const struct service *s, unsigned margin_percent, doctor_found *found,
                              void *ctx) {
    if (service_has_room(s))
        doctor_check_disk(engine_retained_bytes(s->engine),
                          less_margin(service_disk(s).capacity_bytes, margin_percent), found, ctx);
    const struct engine_memory m = engine_memory(s->engine);
    struct doctor_memory memory = {.used_bytes = m.retained_bytes,
                                   .overhead_bytes = m.overhead_bytes,
                                   .capacity_bytes = less_margin(m.capacity_bytes, margin_percent),
                                   .uploads_waiting = s->bodies.waiting};
    if (doctor_memory_is_short(&memory)) /* counting the keys visits every queue */
        memory.key_bytes = engine_memory_key_bytes(s->engine);
    doctor_check_memory(&memory, found, ctx);
    doctor_check_damage(engine_damaged_count(s->engine), s->log ? log_damage_count(s->log) : 0,
                        found, ctx);
}

static bool add_topic(void *ctx, const struct exchange_view *x) {
    doctor_add_topic(ctx, x->arguments);
    return true;
}

/* D11 reports those without an owner. */
static bool find_queue_without_alerts(void *ret_is_found, const struct queue_view *q) {
    const bool lacks_alerts =
        q->texts->alerts.n == 0 && q->texts->owner.n > 0 && !span_equal_str(q->name, ALERTS_QUEUE);
    *(bool *)ret_is_found = lacks_alerts;
    return !lacks_alerts;
}

static void check_receivers(const struct service *s, struct server_alerting alerting,
                            doctor_found *found, void *ctx) {
    bool is_found = false;
    if (!alerting.covers_queues && !s->test_clock) /* which is not for production */
        engine_queues_in(s->engine, &(struct queue_range){0}, find_queue_without_alerts, &is_found);
    if (!is_found)
        return;
    const struct finding f = {
        .code = "D32",
        .severity = SEVERITY_INFO,
        .is_advisory = true,
        .fact = span_str("the server has no receiver for the alerts of its queues: those without "
                         "alerts of their own notify nobody"),
        .fix = span_str(
            "add the settings pager and chat, as nixie init does, and run nixie alerts test")};
    found(ctx, &f);
}

static void check_cluster(const struct service *s, doctor_found *found, void *ctx) {
    struct cluster_view view;
    s->cluster->look(s, &view);
    cluster_findings(&view, found, ctx);
    cluster_credential_finding(found, ctx);
}

void server_all_findings(struct service *s, const struct log_identity *identity,
                         struct server_alerting alerting, int64_t now, doctor_found *found,
                         void *ctx) {
    server_findings(s, now, found, ctx);
    check_receivers(s, alerting, found, ctx);
    receiver_findings(&alerting, found, ctx);
    heartbeat_findings(alerting.heartbeat_error_class, found, ctx);
    external_endpoint_findings(s, &alerting, found, ctx);
    refusal_findings(s->loop, alerting.reload_error, found, ctx);
    clock_findings(s, found, ctx);
    resource_findings(s, 0, found, ctx);
    scrub_findings(&s->scrub, found, ctx);
    compaction_findings(s->engine, found, ctx);
    backup_findings(s, identity, alerting.backups, now, found, ctx);
    error_reports_findings(s->engine, s->now, found, ctx);
    doctor_check_certificate(&s->certificate, clock_now_ms(), found, ctx);
    doctor_check_certificate_names(&s->certificate, found, ctx);
    token_expiry_findings(s->engine, service_system_time(s), found, ctx);
    struct doctor_topics topics = {0};
    engine_exchanges(s->engine, add_topic, &topics);
    doctor_check_topics(&topics, found, ctx);
    if (s->cluster != NULL)
        check_cluster(s, found, ctx);
}

void server_alert_findings(struct service *s, const struct log_identity *identity,
                           struct server_alerting alerting, unsigned margin_percent,
                           doctor_found *found, void *ctx) {
    server_findings(s, service_now(s), found, ctx);
    resource_findings(s, margin_percent, found, ctx);
    backup_findings(s, identity, alerting.backups, service_now(s), found, ctx);
    doctor_check_certificate(&s->certificate, clock_now_ms(), found, ctx);
    doctor_check_certificate_names(&s->certificate, found, ctx);
    clock_alert_findings(s, found, ctx);
    token_alert_findings(s->engine, service_system_time(s), found, ctx);
    receiver_findings(&alerting, found, ctx);
    external_endpoint_findings(s, &alerting, found, ctx);
    refusal_findings(s->loop, alerting.reload_error, found, ctx);
    struct source_status source;
    for (size_t i = 0; sources_status_at(s->sources, i, &source); i++)
        source_alert_findings(&source, service_now(s), found, ctx);
    if (s->cluster != NULL)
        check_cluster(s, found, ctx);
}
