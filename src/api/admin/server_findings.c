#include "api/admin/server_findings.h"

#include "api/admin/backup_status.h"
#include "api/admin/cluster_findings.h"
#include "api/front.h"
#include "doctor/damage.h"
#include "doctor/resources.h"
#include "engine/damage.h"
#include "engine/memory.h"
#include "engine/queues.h"
#include "engine/upkeep.h"
#include "log/log_damage.h"
#include "service/cluster.h"

void server_findings(const struct service *s, int64_t now, doctor_found *found, void *ctx) {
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

void resource_findings(const struct service *s, unsigned margin_percent, doctor_found *found,
                       void *ctx) {
    if (service_has_room(s))
        doctor_check_disk(engine_retained_bytes(s->engine),
                          less_margin(service_disk(s).capacity_bytes, margin_percent), found, ctx);
    const struct engine_memory m = engine_memory(s->engine);
    struct doctor_memory memory = {.used_bytes = m.used_bytes,
                                   .capacity_bytes = less_margin(m.capacity_bytes, margin_percent),
                                   .uploads_waiting = s->bodies.waiting};
    if (doctor_memory_is_short(&memory)) /* counting the keys visits every queue */
        memory.key_bytes = engine_memory_key_bytes(s->engine);
    doctor_check_memory(&memory, found, ctx);
    doctor_check_damage(engine_damaged_count(s->engine), s->log ? log_damage_count(s->log) : 0,
                        found, ctx);
}

void server_alert_findings(void *api, unsigned margin_percent, doctor_found *found, void *ctx) {
    struct service *s = ((struct api *)api)->service;
    server_findings(s, service_now(s), found, ctx);
    resource_findings(s, margin_percent, found, ctx);
    backup_findings(api, service_now(s), found, ctx);
    doctor_check_certificate(s->certificate_expires_at, clock_now_ms(), found, ctx);
    if (s->cluster != NULL) {
        struct cluster_view view;
        s->cluster->look(s, &view);
        cluster_findings(&view, found, ctx);
    }
}
