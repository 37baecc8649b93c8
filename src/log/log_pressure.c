#include "log/log_pressure.h"

#include "base/limits.h"
#include "log/log_int.h"

#include <sys/param.h>

/* A reply waits for all earlier records, so the limits of jobs and compaction bound the latency that they add. */
static const uint64_t BACKLOG_MAX[] = {[LOG_WRITER_JOB] = LIMIT_UNSYNCED / 32,
                                       [LOG_WRITER_BACKGROUND] = LIMIT_UNSYNCED / 2,
                                       [LOG_WRITER_CLIENT] = LIMIT_UNSYNCED,
                                       [LOG_WRITER_COMPACTION] = LIMIT_UNSYNCED / 8};
/* To keep up under load, compaction may add this many bytes for each byte in the backlog of the others. */
#define COMPACTION_WEIGHT 2

static uint64_t compaction_backlog(const struct log *log) {
    const uint64_t in_flight = log->taken_end - MIN(log->taken_end, log_durable(log));
    return log->relocated_filling + MIN(log->relocated_taken, in_flight);
}

bool log_is_behind(const struct log *log, enum log_writer writer) {
    const uint64_t compaction = compaction_backlog(log);
    const uint64_t others = log_unsynced_bytes(log) - compaction;
    if (writer != LOG_WRITER_COMPACTION)
        return others >= BACKLOG_MAX[writer];
    return compaction >= MIN(BACKLOG_MAX[writer] + COMPACTION_WEIGHT * others, LIMIT_UNSYNCED);
}
