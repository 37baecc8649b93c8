#include "base/err.h"

#include <stddef.h>

#ifdef NDEBUG
#error "asserts guard durable data and stay on in every build: do not define NDEBUG"
#endif

static const char *const texts[] = {
    [OK] = "ok",
    [ERR_INVALID] = "invalid value",
    [ERR_TOO_LARGE] = "too large",
    [ERR_NO_QUEUE] = "no such queue",
    [ERR_NO_MESSAGE] = "no such message",
    [ERR_WRONG_STATE] = "the message is in another state",
    [ERR_STALE_LEASE] = "stale lease",
    [ERR_NOT_EMPTY] = "the queue has unfinished messages",
    [ERR_QUEUE_FULL] = "the queue is full",
    [ERR_TOO_MANY_QUEUES] = "too many queues",
    [ERR_NO_GROUP] = "no such cause group",
    [ERR_NO_JOB] = "no such job",
    [ERR_TOO_MANY_JOBS] = "too many jobs",
    [ERR_REDRIVE_LIMIT] = "redrive limit reached",
    [ERR_TARGET_CYCLE] = "the targets form a cycle",
    [ERR_TARGET_REFUSED] = "the target refuses this queue",
    [ERR_NO_VHOST] = "no such vhost",
    [ERR_NO_EXCHANGE] = "no such exchange",
    [ERR_NO_POLICY] = "no such policy",
    [ERR_IN_USE] = "the exchange is in use",
    [ERR_REFUSED] = "the exchange is internal",
    [ERR_TOO_MANY_EXCHANGES] = "too many exchanges",
    [ERR_TOO_MANY_BINDINGS] = "too many bindings",
    [ERR_TOO_MANY_KEYS] = "too many parked keys",
    [ERR_PUSH_QUEUE] = "the queue pushes its messages to a webhook",
    [ERR_EDITED] = "an edited copy was sent",
    [ERR_NO_HOME] = "the source queue was deleted or detached",
    [ERR_DISK_FULL] = "the disk is full",
    [ERR_MEMORY_FULL] = "the memory limit is reached",
    [ERR_OLD_NODE] = "every node of the cluster must be upgraded first",
    [ERR_UNCACHED] = "the data is still being loaded from disk",
    [ERR_IO] = "a file operation failed",
    [ERR_CORRUPT] = "the log is corrupt",
    [ERR_LOCKED] = "the data directory is in use by another process",
    [ERR_VERSION] = "the log was written in a newer format",
};

const char *err_text(enum err e) {
    return (size_t)e < sizeof texts / sizeof *texts ? texts[e] : "unknown error";
}
