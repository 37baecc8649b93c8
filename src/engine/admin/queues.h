/* Changes of a queue that other modules make. */
#pragma once

#include "engine/store/context.h"

/* Whether a queue of that name may be created. ERR_TOO_MANY_QUEUES; ERR_INVALID for a reserved name. */
enum err check_new_queue(const struct engine *e, struct span name) MUST_CHECK;
/* Makes the queue when it is missing. The errors of check_new_queue, and ERR_DISK_FULL. */
enum err need_queue(struct engine *e, int64_t now, struct span name, enum log_use use,
                    struct queue **ret) MUST_CHECK;
struct record_queue new_queue(const struct engine *e, int64_t now, struct span name,
                              const struct policy *policy, const struct policy_texts *texts);
size_t queue_room(const struct queue *q); /* for a new image of it */

/* The queue is deleted: then only what died there stays, if that. (queues.c) */
bool goes_with_queue(const struct queue *q, bool is_moved);

/* Replaces the policy's extensions, with an audit entry (queues.c). ERR_DISK_FULL. */
enum err queue_put_extensions(struct engine *e, int64_t now, const struct queue *q,
                              struct span extensions, const struct act *act) MUST_CHECK;

/* Deletes the queue, but keeps its dead letters. `entry` may be NULL. ERR_DISK_FULL. */
enum err emit_deleted(struct engine *e, const struct queue *q, int64_t now,
                      const struct audit_entry *entry) MUST_CHECK;
/* What it had must not be there again: removes up to *budget messages of that, and counts them off. False
 * when there are more, or there is no room. Unless *budget is UINT32_MAX, it does not wait for the disk. */
bool queue_make_way(struct engine *e, struct queue *q, uint32_t *budget) MUST_CHECK;
/* It is in use again: before anything comes to it. Its policy's texts move. False: no room. */
bool queue_bring_back(struct engine *e, struct queue *q) MUST_CHECK;
