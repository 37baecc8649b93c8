#include "service/service.h"

#include "engine/clock_guard.h"
#include "log/log.h"
#include "log/log_health.h"
#include "log/log_pressure.h"

#include <assert.h>
#include <string.h>

int64_t service_now(struct service *s) {
    if (!s->test_clock && !s->has_now) {
        const int64_t before = s->now;
        s->now = engine_clock_read(s->engine, &s->clock, clock_now_ms(), clock_monotonic_us());
        s->is_time_reset |= s->now < before;
        s->has_now = true;
    }
    return s->now;
}

int64_t service_system_time(struct service *s) {
    const int64_t now = service_now(s);
    return now - s->clock.ahead_ms;
}

void service_serve(struct service *s) {
    s->serve(s);
}

/* -- the disk -------------------------------------------------------------------------------- */

uint64_t service_position(const struct service *s) {
    return log_end(s->log);
}

bool service_is_committed(const struct service *s, uint64_t position) {
    return log_durable(s->log) >= position && barrier_may_answer(&s->barrier);
}

uint64_t service_committed(const struct service *s) {
    return barrier_may_answer(&s->barrier) ? log_durable(s->log) : 0;
}

void service_wait(struct service *s, struct barrier_waiter *w) {
    barrier_wait(&s->barrier, w, log_end(s->log));
}

void service_step_done(struct service *s) {
    enum { STEP_BYTES = 256 * 1024 };
    if (service_position(s) - s->step_end > STEP_BYTES)
        s->step_end = service_position(s);
}

bool service_has_room(const struct service *s) {
    return log_has_room(s->log, LOG_USE_ACCEPT, 0);
}

static bool must_wait(const struct service *s, enum log_writer writer) {
    return log_is_hung(s->log) ? log_unsynced_bytes(s->log) > 0 : log_is_behind(s->log, writer);
}

bool service_is_behind(const struct service *s) {
    return must_wait(s, LOG_WRITER_CLIENT);
}

bool service_defers_background(const struct service *s) {
    return must_wait(s, LOG_WRITER_BACKGROUND);
}

bool service_is_hung(const struct service *s) {
    return log_is_hung(s->log);
}

void service_probe_disk(struct service *s) {
    if (!s->draining && service_has_room(s))
        log_force_mark(s->log);
}

uint64_t service_write_mark(struct service *s) {
    if (!log_has_room(s->log, LOG_USE_ALERT, 0))
        return 0;
    log_force_mark(s->log);
    return log_end(s->log);
}

/* data-max-bytes less the reserve, so that alerts fire before messages are refused. The file
 * system's free space already excludes it. 0 = no limit. */
static uint64_t usable_limit(const struct service *s) {
    const struct log_space space = log_space(s->log);
    int64_t reserved = log_accept_reserve(s->log) + space.debt + space.promised;
    int64_t left = s->data_bytes_max > space.used ? s->data_bytes_max - space.used : 0;
    return (uint64_t)(s->data_bytes_max - (reserved < left ? reserved : left));
}

static uint64_t capacity_bytes(const struct service *s) {
    uint64_t most = usable_limit(s);
    int64_t free_bytes = log_free_disk_bytes(s->log);
    if (free_bytes < 0)
        return most;
    uint64_t room = log_bytes(s->log) + (uint64_t)free_bytes;
    return most > 0 && most < room ? most : room;
}

static_assert(DISK_SYNC_BUCKETS == LOG_SYNC_BUCKETS, "they are the same");

int64_t disk_sync_edge_us(unsigned bucket) {
    return bucket + 1 < LOG_SYNC_BUCKETS ? (int64_t)LOG_SYNC_FIRST_US << bucket : 0;
}

struct disk_view service_disk(const struct service *s) {
    const struct log_stats stats = log_stats(s->log);
    struct disk_view view = (struct disk_view){.bytes = log_bytes(s->log),
                                               .capacity_bytes = capacity_bytes(s),
                                               .wait_ms = log_wait_ms(s->log),
                                               .syncs = stats.syncs,
                                               .written_bytes = stats.written_bytes,
                                               .frames = stats.frames,
                                               .segments_made = stats.segments_made,
                                               .segments_removed = stats.segments_removed,
                                               .sync_us = stats.sync_us};
    memcpy(view.syncs_by_time, stats.syncs_by_time, sizeof view.syncs_by_time);
    return view;
}
