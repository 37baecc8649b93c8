#include "log/log_health.h"

#include "base/logging.h"
#include "log/log_int.h"

#include <inttypes.h>
#include <sys/param.h>

/* After a longer gap between samples, the process itself was probably suspended. */
#define SAMPLE_GAP_MS_MAX 1500

static uint64_t progress_of(const struct log *log) {
    return log->write_attempts + (log->io->progress != NULL ? log->io->progress(log->io_ctx) : 0);
}

void log_health_update(struct log *log, int64_t now_ms, int64_t timeout_ms) {
    struct log_health *h = &log->health;
    uint64_t progress = progress_of(log);
    bool is_waiting = h->was_writing && progress == h->progress;
    h->wait_ms = is_waiting ? h->wait_ms + MIN(now_ms - h->sampled_ms, SAMPLE_GAP_MS_MAX) : 0;
    h->peaks_ms[h->batches % LOG_HEALTH_BATCHES] =
        MAX(h->peaks_ms[h->batches % LOG_HEALTH_BATCHES], h->wait_ms);
    h->was_writing = log->batch_out;
    h->progress = progress;
    h->sampled_ms = now_ms;
    h->timeout_ms = timeout_ms;

    if (log_is_hung(log) == h->is_hang_logged)
        return;
    h->is_hang_logged = !h->is_hang_logged;
    if (h->is_hang_logged)
        log_warn("the disk is hung: a write or sync has not finished for %" PRId64
                 " s; nothing is acknowledged until it does",
                 h->wait_ms / 1000);
    else
        log_info("the disk responds again");
}

void log_health_end_batch(struct log *log) {
    struct log_health *h = &log->health;
    h->peaks_ms[++h->batches % LOG_HEALTH_BATCHES] = 0;
    h->wait_ms = 0;
    h->was_writing = false;
}

bool log_is_hung(const struct log *log) {
    return log->health.wait_ms > 0 && log->health.wait_ms >= log->health.timeout_ms;
}

int64_t log_wait_ms(const struct log *log) {
    return log->health.wait_ms;
}

int64_t log_recent_wait_ms(const struct log *log) {
    const struct log_health *h = &log->health;
    int64_t peak_ms = h->batches < 2 ? h->timeout_ms : 0; /* the first batch may be empty */
    for (size_t i = 0; i < LOG_HEALTH_BATCHES; i++)
        peak_ms = MAX(peak_ms, h->peaks_ms[i]);
    return peak_ms;
}

int64_t log_free_disk_bytes(const struct log *log) {
    return log->free_disk_bytes;
}
