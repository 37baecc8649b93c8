/* Archives (model/policy/archive_policy.h): a topic's retention, and snapshots. Both are queues that are bound to the
 * topic, so they need no records of their own. The rules of engine/engine.h apply. */
#pragma once

#include "base/err.h"
#include "model/triage.h"

struct engine;
struct snapshot_build;

/* Creates, changes or, with 0, deletes the archive "retention:TOPIC". ERR_NO_EXCHANGE, ERR_TOO_LARGE (the name), ERR_IN_USE
 * (another queue has the name), ERR_REFUSED (the topic does not copy messages), and the errors of engine_queue_put and
 * engine_bind. */
enum err engine_topic_retain(struct engine *e, int64_t now, struct span topic, int64_t retention_ms,
                             const struct act *act) MUST_CHECK;

/* 0 if the topic has no retention, or an unlimited one. */
int64_t engine_topic_retention_ms(const struct engine *e, struct span topic);

/* A snapshot holds the unfinished messages of a queue, and all that are later published to the source of its
 * oldest binding. */
struct snapshot_new {
    struct span name, queue;
    struct span protocols; /* model/policy/protocol_settings.h */
    int64_t
        lifetime_ms; /* from the creation of its oldest message; it lasts for at least an hour */
    struct act act;
};

/* The caller frees the result. Replaces an incomplete snapshot of the same name. ERR_NO_QUEUE, ERR_NOT_EMPTY (the name is
 * taken), ERR_NO_EXCHANGE (the queue has no topic), ERR_IN_USE (as in engine_seek_begin), and as above. */
enum err engine_snapshot_begin(struct engine *e, int64_t now, const struct snapshot_new *request,
                               struct snapshot_build **ret) MUST_CHECK;
/* Copies a bounded number of messages. An error deletes the snapshot: ERR_NO_QUEUE, ERR_TOO_LARGE, ERR_DISK_FULL, ERR_MEMORY_FULL. */
enum err engine_snapshot_step(struct snapshot_build *b, int64_t now, bool *ret_done) MUST_CHECK;
/* Writes nothing, so it is safe after a loss of leadership. An incomplete snapshot expires within an hour. Accepts NULL. */
void engine_snapshot_free(struct snapshot_build *b);

struct snapshot_view {
    struct span topic; /* empty if it was deleted */
    struct span protocols;
    int64_t expires_at;
};
/* False unless the queue is a complete snapshot that has not expired. */
bool engine_snapshot(const struct engine *e, int64_t now, struct span name,
                     struct snapshot_view *ret) MUST_CHECK;
/* ERR_NO_QUEUE, ERR_DISK_FULL. */
enum err engine_snapshot_update(struct engine *e, int64_t now, struct span name, int64_t expires_at,
                                struct span protocols, const struct act *act) MUST_CHECK;
