#include "api/admin/backup_status.h"

#include "api/admin/metrics.h"
#include "api/front.h"
#include "engine/lineage.h"
#include "engine/queues.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* As in dist/alerts.yml. A follower that was removed is forgotten when NixieBackupStale would take over. */
#define LAGGING_MS INT64_C(60000)
#define FORGOTTEN_MS (26 * INT64_C(3600000))

/* 0 without a follower. After a restart or a failover, its last audited backup stands in until it reports. */
static int64_t follower_lag_ms(const struct api *api, int64_t now) {
    const int64_t at = api->followed_at != 0 ? api->followed_at
                                             : engine_identity(api->service->engine).followed_at;
    return at == 0 || now - at > FORGOTTEN_MS ? 0 : MAX(now - at, 1);
}

void backup_metrics_put(struct api *api, int64_t now, struct buf *out) {
    const int64_t lag_ms = follower_lag_ms(api, now);
    const int64_t at = engine_identity(api->service->engine).backup_at;
    put_one(out, "nixie_backup_timestamp_seconds", "gauge",
            "Snapshot time of the newest verified backup; 0 if there is none.",
            (uint64_t)at / 1000);
    if (at > 0)
        put_one(out, "nixie_backup_age_seconds", "gauge", "Age of the newest verified backup.",
                now > at ? (uint64_t)(now - at) / 1000 : 0);
    put_head(out, "nixie_backup_lag_seconds", "gauge",
             "Age of the backup of nixie backup --follow; 0 without a follower.");
    buf_add_str(out, "nixie_backup_lag_seconds ");
    add_seconds(out, (uint64_t)lag_ms * 1000);
    buf_add_byte(out, '\n');
}

void backup_findings(struct api *api, int64_t now, doctor_found *found, void *ctx) {
    const struct service *s = api->service;
    const int64_t lag_ms = follower_lag_ms(api, now);
    char fact[128];
    struct finding f = {.is_advisory = true};
    if (lag_ms > LAGGING_MS) {
        snprintf(fact, sizeof fact,
                 "the following backup is %" PRId64 " seconds behind, and lacks all later writes",
                 lag_ms / 1000);
        f.code = "D151";
        f.severity = SEVERITY_WARN;
        f.fact = span_str(fact);
        f.fix = span_str("check that nixie backup --follow is running, and read its log");
        found(ctx, &f);
    }
    /* The data of a server with a test clock is disposable. */
    if (engine_identity(s->engine).backup_at == 0 && engine_stats(s->engine).messages > 0 &&
        !s->test_clock) {
        f.code = "D150";
        f.severity = SEVERITY_INFO;
        f.fact = span_str("the server stores messages, and has never had a backup");
        f.fix = span_str(
            "run nixie backup DIR --follow on another machine; see docs/operations/backup.md");
        found(ctx, &f);
    }
}
