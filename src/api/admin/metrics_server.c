/* The server-wide series of GET /metrics. */
#include "api/admin/backup_status.h"
#include "api/admin/clock.h"
#include "api/admin/cluster_metrics.h"
#include "api/admin/error_report_metrics.h"
#include "api/admin/metrics.h"
#include "api/admin/scrub_metrics.h"
#include "api/admin/token_metrics.h"
#include "api/front.h"
#include "engine/damage.h"
#include "engine/memory.h"
#include "engine/queues.h"
#include "engine/upkeep.h"
#include "log/log_damage.h"
#include "net/loop.h"
#include "service/cluster.h"
#include "service/consumers/auto_acks.h"

#include <dirent.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

static void put_engine(struct buf *out, const struct engine_stats *stats) {
    put_one(out, "nixie_queues", "gauge", "Queues.", stats->queues);
    put_one(out, "nixie_messages", "gauge", "Stored messages in any state.", stats->messages);
    put_one(out, "nixie_redrives_active", "gauge", "Unfinished redrive, discard and purge jobs.",
            stats->jobs_active);
    put_one(out, "nixie_audit_entries", "gauge", "Retained audit log entries.",
            stats->audit_entries);
}

static void put_deleted(struct buf *out, const struct ledger *deleted) {
    put_one(out, "nixie_deleted_queues_accepted_total", "counter",
            "Messages accepted by queues that were deleted.", deleted->accepted);
    put_one(out, "nixie_deleted_queues_succeeded_total", "counter",
            "Messages that succeeded in queues that were deleted.", deleted->succeeded);
    put_one(out, "nixie_deleted_queues_discarded_total", "counter",
            "Messages discarded in or with queues that were deleted.",
            deleted->discarded + deleted->undiscarded);
    put_one(out, "nixie_deleted_queues_undiscarded_total", "counter",
            "Discards that were undone in queues that were deleted.", deleted->undiscarded);
    put_one(out, "nixie_deleted_queues_dead_expired_total", "counter",
            "Dead letters discarded by retention in queues that were deleted.", deleted->expired);
    put_one(out, "nixie_deleted_queues_moved_in_total", "counter",
            "Messages that a redrive moved to queues that were deleted.", deleted->moved_in);
    put_one(out, "nixie_deleted_queues_moved_out_total", "counter",
            "Messages that a redrive moved from queues that were deleted.", deleted->moved_out);
}

/* In seconds. */
static void put_syncs(struct buf *out, const struct disk_view *disk) {
    const char *name = "nixie_log_sync_seconds";
    put_head(out, name, "histogram", "Duration of disk syncs.");
    uint64_t sum = 0;
    for (unsigned i = 0; i < DISK_SYNC_BUCKETS; i++) {
        int64_t edge = disk_sync_edge_us(i);
        sum += disk->syncs_by_time[i];
        buf_printf(out, "%s_bucket{le=\"", name);
        if (edge > 0)
            add_seconds(out, (uint64_t)edge);
        else
            buf_add_str(out, "+Inf");
        buf_printf(out, "\"} %llu\n", (unsigned long long)sum);
    }
    buf_printf(out, "%s_sum ", name);
    add_seconds(out, disk->sync_us);
    buf_printf(out, "\n%s_count %llu\n", name, (unsigned long long)sum);
}

static void put_space_losses(struct buf *out, const struct service *s) {
    const struct space_losses losses = engine_space_losses(s->engine);
    put_one(out, "nixie_disk_full_discards_evicted_total", "counter",
            "Discarded messages removed before the end of their undo period.",
            losses.discards_evicted);
    put_one(out, "nixie_disk_full_kept_copies_evicted_total", "counter",
            "Copies of sent letters removed before the end of keep_sent_seconds.",
            losses.kept_copies_evicted);
    put_one(out, "nixie_disk_full_failures_shortened_total", "counter",
            "Failure reports stored without their full text.", losses.failures_shortened);
    put_one(out, "nixie_disk_full_histories_dropped_total", "counter",
            "Attempt histories dropped by compaction.", losses.histories_dropped);
    put_one(out, "nixie_disk_full_audit_entries_dropped_total", "counter",
            "Audit entries removed to leave room for messages.", losses.audit_entries_dropped);
}

static void put_damage(struct buf *out, const struct service *s) {
    put_one(out, "nixie_damaged_messages", "gauge",
            "Dead letters that were set aside because they could not be read from the disk.",
            engine_damaged_count(s->engine));
    put_one(out, "nixie_damaged_records", "gauge", "Known damaged places in this server's log.",
            s->log ? log_damage_count(s->log) : 0);
}

static void put_log(struct buf *out, const struct service *s, const struct engine_stats *engine) {
    const struct disk_view disk = service_disk(s);
    put_one(out, "nixie_log_bytes", "gauge", "Disk space used by the log.", disk.bytes);
    put_one(out, "nixie_log_capacity_bytes", "gauge",
            "Log size plus free disk space, capped at --data-max-bytes less the reserve.",
            disk.capacity_bytes);
    put_one(out, "nixie_log_live_bytes", "gauge", "Live data in the log.", engine->live_bytes);
    put_one(out, "nixie_log_retained_bytes", "gauge", "Disk space that compaction cannot free.",
            engine_retained_bytes(s->engine));
    put_one(out, "nixie_log_cleaned_bytes_total", "counter", "Bytes rewritten by compaction.",
            engine->cleaned_bytes);
    put_one(out, "nixie_log_syncs_total", "counter", "Syncs to disk.", disk.syncs);
    put_syncs(out, &disk);
    put_one(out, "nixie_disk_hung", "gauge", "1 while a write or sync is overdue.",
            service_is_hung(s));
    put_one(out, "nixie_disk_wait_seconds", "gauge", "Age of the unfinished write or sync.",
            (uint64_t)disk.wait_ms / 1000);
    put_one(out, "nixie_log_written_bytes_total", "counter", "Bytes written.", disk.written_bytes);
    put_one(out, "nixie_log_frames_total", "counter", "Transactions written.", disk.frames);
    put_one(out, "nixie_log_segments_made_total", "counter", "Segments begun.", disk.segments_made);
    put_one(out, "nixie_log_segments_removed_total", "counter", "Segments removed by compaction.",
            disk.segments_removed);
    put_space_losses(out, s);
    put_damage(out, s);
    put_one(out, "nixie_log_full", "gauge", "1 if there is no disk space for new messages.",
            service_has_room(s) ? 0 : 1);
}

static void put_memory(struct buf *out, const struct service *s) {
    const struct engine_memory m = engine_memory(s->engine);
    put_one(out, "nixie_memory_used_bytes", "gauge", "Memory charged to messages and queues.",
            m.used_bytes);
    put_one(out, "nixie_memory_retained_bytes", "gauge",
            "The used memory without the finished messages that would be removed to make room.",
            m.retained_bytes);
    put_one(out, "nixie_memory_capacity_bytes", "gauge",
            "Share of --memory-max available to messages and queues; 0 without a limit.",
            m.capacity_bytes);
    put_one(out, "nixie_memory_full", "gauge",
            "1 when new messages are refused for lack of memory.",
            engine_memory_is_full(s->engine) ? 1 : 0);
    put_one(out, "nixie_memory_evicted_total", "counter",
            "Finished messages removed early to free memory.", m.evicted);
    put_one(out, "nixie_body_budget_used_bytes", "gauge", "Memory reserved for request bodies.",
            s->bodies.bytes);
    put_one(out, "nixie_body_budget_bytes", "gauge", "The budget for request bodies.",
            s->bodies.bytes_max);
    put_one(out, "nixie_body_budget_waiting", "gauge",
            "Connections waiting for request body memory.", s->bodies.waiting);
}

static void put_replies(struct buf *out, const struct service *s) {
    const struct reply_budget *budgets = conn_reply_budgets(s->loop);
    uint64_t used = 0, max = 0, waiting = 0, disconnects = 0;
    for (const struct reply_budget *b = budgets; b < budgets + REPLY_CLASSES; b++) {
        used += b->bytes;
        max += b->bytes_max < SIZE_MAX ? b->bytes_max : 0;
        waiting += b->waiting;
        disconnects += b->disconnects;
    }
    put_one(out, "nixie_reply_budget_used_bytes", "gauge",
            "Memory of replies that are not sent yet.", used);
    put_one(out, "nixie_reply_budget_bytes", "gauge",
            "The budget for replies; 0 if there is no limit.", max);
    put_one(out, "nixie_reply_budget_waiting", "gauge",
            "Consumers and requests waiting for reply memory.", waiting);
    put_one(out, "nixie_reply_budget_disconnects_total", "counter",
            "Clients disconnected for not reading while other replies waited for memory.",
            disconnects);
}

/* Of this process; 0 where the system does not tell. */
static uint64_t resident_bytes(void) {
    FILE *f = fopen("/proc/self/statm", "re");
    if (f == NULL)
        return 0;
    unsigned long long all = 0, resident = 0;
    int n = fscanf(f, "%llu %llu", &all, &resident);
    fclose(f);
    long page_bytes = sysconf(_SC_PAGESIZE);
    return n == 2 && page_bytes > 0 ? resident * (uint64_t)page_bytes : 0;
}

/* Of this process. There may be very many: not for the loop thread. */
void metrics_put_descriptors(struct buf *out) {
    uint64_t n = 0;
    DIR *dir = opendir("/proc/self/fd");
    for (const struct dirent *e; dir != NULL && (e = readdir(dir)) != NULL;)
        n += e->d_name[0] != '.';
    if (dir != NULL)
        closedir(dir);
    struct rlimit limit = {0};
    (void)getrlimit(RLIMIT_NOFILE, &limit);
    put_one(out, "nixie_open_fds", "gauge", "Open file descriptors.",
            n > 0 ? n - 1 : 0); /* but the one of this look */
    put_one(out, "nixie_max_fds", "gauge", "File descriptor limit.", limit.rlim_cur);
}

static void put_fronts(struct buf *out, const struct service *s) {
    struct gauge gauges[SERVICE_GAUGES];
    unsigned n = s->gauges(s, gauges);
    for (const struct gauge *g = gauges; g < gauges + n; g++)
        put_one(out, g->name, strstr(g->name, "_total") != NULL ? "counter" : "gauge", g->help,
                g->value);
}

static void put_http(struct buf *out, const struct api *api) {
    const char *name = "nixie_http_requests_total";
    put_head(out, name, "counter", "HTTP responses by code, such as 5xx.");
    for (unsigned i = 2; i <= 5; i++) {
        if (i != 3)
            buf_printf(out, "%s{code=\"%uxx\"} %llu\n", name, i,
                       (unsigned long long)api->http.reply_counts[i]);
    }
    put_one(out, "nixie_http_connections", "gauge",
            "Open HTTP connections, including those of gRPC.", api->http.connection_count);
    put_one(out, "nixie_presence_connections", "gauge",
            "HTTP connections that show that a worker process is alive.",
            api->http.uncounted_count);
    put_one(out, "nixie_http_inflight", "gauge", "Requests waiting for the disk or for a message.",
            api->http.inflight);
}

/* -- the cluster ----------------------------------------------------------------------------- */

void metrics_put_cluster(struct buf *out, const struct service *s) {
    struct cluster_view v;
    if (s->cluster == NULL)
        return;
    s->cluster->look(s, &v);
    cluster_metrics_put(&v, out);
}

/* -- the whole server ------------------------------------------------------------------------ */

void metrics_put_server(const struct call *c, const struct engine_stats *stats, struct buf *out) {
    put_head(out, "nixie_build_info", "gauge", "Server version.");
    buf_add_str(out, "nixie_build_info{version=\"" NIXIE_VERSION "\"} 1\n");
    put_one(out, "nixie_start_time_seconds", "gauge", "Server start time as a Unix timestamp.",
            (uint64_t)(c->api->started_at / 1000));
    put_one(out, "nixie_resident_memory_bytes", "gauge", "Memory used by the process.",
            resident_bytes());
    put_seconds(
        out, "nixie_loop_longest_iteration_seconds",
        "Longest busy time of one event loop iteration in the last one to two minutes. All clients wait for it.",
        (uint64_t)loop_longest_iteration_us(c->service->loop));
    put_one(out, "nixie_tls_certificate_expiry_timestamp_seconds", "gauge",
            "When the TLS certificate expires, since the epoch; 0 without TLS.",
            (uint64_t)(c->service->certificate.expires_at / 1000));
    put_one(out, "nixie_tls_certificate_start_timestamp_seconds", "gauge",
            "When the TLS certificate became valid, since the epoch; 0 without TLS.",
            (uint64_t)MAX(c->service->certificate.starts_at / 1000, 0));
    token_expiry_metrics_put(c->service->engine, out);
    put_memory(out, c->service);
    put_replies(out, c->service);
    error_reports_put_metrics(c->service->engine, out);
    put_http(out, c->api);
    put_fronts(out, c->service);
    put_one(out, "nixie_auto_acknowledged_total", "counter",
            "Messages that were acknowledged automatically at their delivery.",
            auto_acks_total(c->service->consumers));
    put_log(out, c->service, stats);
    backup_metrics_put(c->api, c->now, out);
    scrub_metrics_put(&c->service->scrub, out);
    metrics_put_clock(out, c->service);
    metrics_put_cluster(out, c->service);
    put_engine(out, stats);
    put_deleted(out, &stats->deleted);
}
