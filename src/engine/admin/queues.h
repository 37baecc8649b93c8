/* Changes of a queue that other modules make. */
#pragma once

#include "engine/store/context.h"

/* Replaces the policy's extensions, with an audit entry. ERR_DISK_FULL. */
enum err queue_put_extensions(struct engine *e, int64_t now, const struct queue *q,
                              struct span extensions, const struct act *act) MUST_CHECK;

/* Deletes the queue, but keeps its dead letters. `entry` may be NULL. ERR_DISK_FULL. */
enum err emit_deleted(struct engine *e, const struct queue *q, int64_t now,
                      const struct audit_entry *entry) MUST_CHECK;
