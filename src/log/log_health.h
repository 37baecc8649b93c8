/* Detects a hung disk: a batch is being written, and no write or sync has finished for a given time.
 *
 * The log thread only counts the calls that finish. The loop thread samples that count, so a batch needs no timer, and a
 * large batch on a slow disk is not mistaken for a hang. Loop thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define LOG_DISK_TIMEOUT_MS 5000 /* the default */

struct log;

/* Call about once a second or more often, with a monotonic time. Logs the start and the end of a hang. */
void log_health_update(struct log *log, int64_t now_ms, int64_t timeout_ms);

bool log_is_hung(const struct log *log);
/* How long the current write or sync has taken so far. */
int64_t log_wait_ms(const struct log *log);
/* The longest such time in the current batch and the last few. A disk that has not written any yet counts as slow. */
int64_t log_recent_wait_ms(const struct log *log);

/* The file system's free bytes after the last batch, or a negative value if unknown. Never blocks. */
int64_t log_free_disk_bytes(const struct log *log);
