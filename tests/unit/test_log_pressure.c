/* Back-pressure between compaction and the other writers. The disk only finishes a batch when a test says so. */
#define RIG_SEGMENT_BYTES (4 * 1024 * 1024)

#include "engine/topology.h"
#include "engine_rig.h"
#include "log/log_pressure.h"

enum { MIB = 1024 * 1024, PAYLOAD_BYTES = 64 * 1024, LIVE_MIB = 40 };

static struct rig rig;

static void enqueue_mib(const char *queue, int mib) {
    static char payload[PAYLOAD_BYTES + 1];
    memset(payload, 'x', PAYLOAD_BYTES);
    for (int i = 0; i < mib * (MIB / PAYLOAD_BYTES); i++)
        rig_enqueue(&rig, &(struct rig_death){.queue = queue, .payload = payload}, 1);
}

static void store(const char *queue, int mib) {
    for (int i = 0; i < mib; i++) {
        enqueue_mib(queue, 1);
        rig_commit(&rig);
    }
}

static void begin_with_garbage(void) {
    rig_begin(&rig);
    store("live", LIVE_MIB);
    store("obsolete", 2 * LIVE_MIB);
    CHECK(!engine_clean(rig.engine));
    struct purge purge = {0};
    const struct act act = {.actor = span_str("ann")};
    while (!purge.is_over)
        CHECK(engine_queue_purge_some(rig.engine, rig.now, span_str("obsolete"), &act, &purge) ==
              OK);
    rig_commit(&rig);
}

/* Returns the MiB that compaction appends before it waits. */
static uint64_t compact(void) {
    const uint64_t begin = log_end(rig.log);
    while (engine_clean(rig.engine)) {}
    return (log_end(rig.log) - begin) / MIB;
}

static void compaction_waits_for_the_disk_and_stops_no_other_writer(void) {
    begin_with_garbage();
    CHECK_EQ(compact(), 4);
    CHECK(!log_is_behind(rig.log, LOG_WRITER_JOB));
    CHECK(log_batch_take(rig.log));
    CHECK_EQ(compact(), 0);
    CHECK(!log_is_behind(rig.log, LOG_WRITER_JOB));
    CHECK(log_batch_write(rig.log) == OK);
    log_batch_done(rig.log);
    CHECK_EQ(compact(), 4);
    rig_end(&rig);
}

static void clients_stop_last_and_do_not_starve_compaction(void) {
    begin_with_garbage();
    enqueue_mib("new", 1);
    CHECK(log_is_behind(rig.log, LOG_WRITER_JOB) && !log_is_behind(rig.log, LOG_WRITER_BACKGROUND));
    enqueue_mib("new", 15);
    CHECK(log_is_behind(rig.log, LOG_WRITER_BACKGROUND) &&
          !log_is_behind(rig.log, LOG_WRITER_CLIENT));
    enqueue_mib("new", 16);
    CHECK(log_is_behind(rig.log, LOG_WRITER_CLIENT));
    CHECK_EQ(compact(), 32);
    rig_end(&rig);
}

int main(void) {
    RUN(compaction_waits_for_the_disk_and_stops_no_other_writer);
    RUN(clients_stop_last_and_do_not_starve_compaction);
    return check_done();
}
