/* An archive holds a copy of everything that a topic's subscriptions receive, so it inherits their masks. The entries are
 * copied into its policy, where they outlast the subscriptions. Internal to src/engine/. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct act;
struct engine;
struct exchange;
struct queue;

/* Call it after `q` was bound to `topic`, or with NULL for all its topics after its policy changed. Does nothing unless
 * `q` is an archive or has a mask. ERR_DISK_FULL, ERR_TOO_LARGE. */
enum err archives_inherit_masks(struct engine *e, int64_t now, const struct queue *q,
                                const struct exchange *topic) MUST_CHECK;

/* Replaces the policy's extensions, with an audit entry (queues.c). ERR_DISK_FULL. */
enum err queue_put_extensions(struct engine *e, int64_t now, const struct queue *q,
                              struct span extensions, const struct act *act) MUST_CHECK;
