/* Keeps segments readable for running backups. Compaction is not delayed: the server holds a descriptor of a pinned
 * segment, so its data outlives its name. A pin ends when it is removed or has been idle for BACKUP_PIN_IDLE_MS, and
 * its segments are given up when the log needs their space. Loop thread. */
#pragma once

#include "log/log_copy.h"
#include "service/service.h"

#define BACKUP_PIN_IDLE_MS (10 * 60 * 1000)

struct backup_pins *backup_pins_new(struct service *s);
void backup_pins_free(struct backup_pins *p);

/* Creates or replaces a pin on a range of segment numbers. */
void backup_pins_set(struct backup_pins *p, int64_t now, struct span name, uint64_t first,
                     uint64_t last);
void backup_pins_remove(struct backup_pins *p, struct span name);
/* Renews the pins that begin with a segment that is being downloaded. */
void backup_pins_renew(struct backup_pins *p, int64_t now, uint64_t segment);

/* Call in each loop iteration before compaction, which removes at most the oldest segment. Returns the time of the next
 * expiry, or TIME_NEVER. */
int64_t backup_pins_turn(struct backup_pins *p, int64_t now);

/* As log_copy_new, but also opens a pinned segment that was compacted. -ENOSPC if that was given up for lack of space. */
int backup_pins_open(struct backup_pins *p, uint64_t segment, struct log_copy **ret_copy,
                     uint64_t *ret_bytes) MUST_CHECK;
