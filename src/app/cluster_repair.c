#include "app/cluster_repair.h"

#include "base/clock.h"
#include "base/logging.h"
#include "base/notify.h"
#include "replica/files.h"
#include "replica/topic_repair.h"

#include <unistd.h>

#define SILENCE_MS 15000 /* without a record, before Kafka counts as unreachable */
#define POLL_US 5000

static void ignore_wake(void *ctx) {
    (void)ctx;
}

static void read_topic(struct topic_repair *t, const atomic_bool *should_stop) {
    for (int64_t heard_ms = clock_awake_ms(); !*should_stop;) {
        const enum topic_repair_next next = topic_repair_step(t);
        if (next == TOPIC_REPAIR_DONE)
            return;
        if (next == TOPIC_REPAIR_AGAIN)
            heard_ms = clock_awake_ms();
        else if (clock_awake_ms() - heard_ms > SILENCE_MS)
            return;
        else
            (void)usleep(POLL_US);
    }
}

static void log_result(const struct log_repair_result *r, uint64_t segment_bytes) {
    for (size_t i = 0; i < r->written.count; i++)
        log_warn("cluster: rewrote damaged data from the topic: %s",
                 log_range_text(r->written.items[i], segment_bytes).text);
    if (r->error < 0)
        log_error("cluster: cannot write a repair: %s", strerror(-r->error));
    else if (r->written.count == 0)
        log_warn("cluster: cannot repair the log from the topic: %s",
                 r->has_diverged ? "the topic has other data there"
                                 : "Kafka did not deliver that part of the log");
}

bool cluster_repair(const struct kafka_place *place, const struct log_config *files,
                    const struct log_ranges *damage, const atomic_bool *should_stop) {
    char error[KAFKA_TROUBLE];
    const struct carrier transport = kafka_new(place, ignore_wake, NULL, error);
    if (transport.calls == NULL) {
        log_warn("cluster: cannot repair the log from the topic: %s", error);
        return false;
    }
    struct topic_repair *t;
    struct log_repair_result result = {0};
    const int e = topic_repair_new(files, damage, transport, &t);
    if (e < 0) {
        log_warn("cluster: cannot repair the log from the topic: file replica: %s", strerror(-e));
    } else {
        read_topic(t, should_stop);
        result = topic_repair_finish(t);
        log_result(&result, (uint64_t)files->segment_bytes);
    }
    transport.calls->free(transport.self);
    const bool has_written = result.written.count > 0;
    log_ranges_release(&result.written);
    return has_written;
}

bool cluster_repair_directory(const struct kafka_place *place, const struct log_config *config) {
    static const atomic_bool never;
    struct log_config files = *config;
    struct node saved = {0};
    struct log_ranges damage = {0};
    uint64_t durable;
    files.io->unlock(files.io_ctx); /* a failed start may still hold the lock */
    if (files.io->lock(files.io_ctx) < 0)
        return false;
    bool is_repaired = false;
    if (files_load(&files, &saved) == 0) {
        notify("EXTEND_TIMEOUT_USEC=3600000000\nSTATUS=verifying and repairing the log");
        const int e = scrub_directory(&files, &damage, &durable);
        /* A start reads the log after the checkpoint from the topic again by itself. */
        while (damage.count > 0 && damage.items[damage.count - 1].begin >= saved.judge.end)
            damage.count--;
        is_repaired = e == 0 && damage.count > 0 && cluster_repair(place, &files, &damage, &never);
    }
    log_ranges_release(&damage);
    node_release(&saved);
    files.io->unlock(files.io_ctx);
    return is_repaired;
}
