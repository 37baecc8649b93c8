#include "api/admin/backup_status.h"

#include "api/admin/backup_pins.h"
#include "api/admin/metrics.h"
#include "api/front.h"
#include "engine/dead_letters/letters.h"
#include "engine/queues.h"
#include "engine/storage/lineage.h"
#include "engine/storage/prefetch.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* As in dist/alerts.yml. A follower that was removed is forgotten when NixieBackupStale would take over. */
#define LAGGING_MS INT64_C(60000)
#define FORGOTTEN_MS (26 * INT64_C(3600000))

struct search {
    struct follower_status *status;
    int64_t since;
};

static void note_entry(void *ctx, const struct audit_entry *entry) {
    const struct search *s = ctx;
    const bool is_follower =
        entry->action == AUDIT_BACKUP && span_equal_str(entry->reason, FOLLOWER_REASON);
    if (is_follower)
        s->status->at = MAX(s->status->at, entry->at);
    if (is_follower || entry->at < s->since)
        s->status->is_searching = false;
}

/* Reads one page of cached entries. The next call continues. */
static void search_audit(struct engine *e, int64_t now, struct follower_status *f) {
    const int64_t backup_at = engine_identity(e).backup_at;
    if (backup_at > f->at && backup_at != f->searched_for)
        *f = (struct follower_status){.at = f->at, .searched_for = backup_at, .is_searching = true};
    if (!f->is_searching)
        return;
    const struct audit_query query = {
        .newest_first = true, .before = f->search_before, .limit = LIMIT_BATCH};
    struct search search = {f, now - FORGOTTEN_MS};
    const uint64_t misses = engine_prefetch_misses(e);
    uint64_t next;
    engine_audit(e, &query, note_entry, &search, &next);
    if (next != 0)
        f->search_before = next;
    else if (engine_prefetch_misses(e) == misses)
        f->is_searching = false;
}

/* 0 without a follower. */
static int64_t follower_lag_ms(struct api *api, int64_t now) {
    struct follower_status *f = backup_pins_follower(api->backup_pins);
    if (!service_is_hung(api->service))
        search_audit(api->service->engine, now, f);
    return f->at == 0 || now - f->at > FORGOTTEN_MS ? 0 : MAX(now - f->at, 1);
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
