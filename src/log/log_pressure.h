/* Back-pressure. Appended records stay in memory until they are durable, so every writer asks here before each bounded
 * step, unless it waits for its previous step to become durable. The loop runs again after each batch. Loop thread. */
#pragma once

#include <stdbool.h>

struct log;

/* The first three share one backlog, and stop in this order as it grows. Compaction has a backlog of its own, so that it
 * neither stops the others nor is stopped by them. */
enum log_writer {
    LOG_WRITER_JOB,        /* redrive, discard and purge jobs */
    LOG_WRITER_BACKGROUND, /* timers, sources, maintenance, and the later steps of a long request */
    LOG_WRITER_CLIENT,     /* new requests */
    LOG_WRITER_COMPACTION,
};

/* True when the writer must wait for the disk, or for replication. */
bool log_is_behind(const struct log *log, enum log_writer writer);
