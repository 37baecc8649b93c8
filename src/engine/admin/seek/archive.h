/* Finds and expires archives (engine/archive.h). */
#pragma once

#include "engine/store/context.h"

/* NULL if it was deleted. */
struct queue *queue_in_use_by_number(const struct engine_state *st, uint64_t number);
/* The source of the queue's oldest binding, or NULL. */
struct exchange *queue_topic(const struct engine *e, const struct queue *q);
/* The oldest archive of the topic (may be NULL) that is not a snapshot, or NULL. */
const struct queue *topic_retention(const struct engine_state *st, const struct exchange *topic);
/* NULL unless the queue is a complete snapshot that has not expired. */
struct queue *snapshot_find(const struct engine_state *st, int64_t now, struct span name);
/* Deletes an archive whose time is over. False if the disk is full. */
bool archive_expire(struct engine *e, const struct queue *q, int64_t now) MUST_CHECK;
