/* Stores the rows of an outbox source (src/sources/postgres/README.md#receipts). The rules of engine/engine.h apply. */
#pragma once

#include "base/err.h"
#include "model/outbox/receipts.h"

struct engine;

/* A row with a longer `message` or `queue` could not be stored whole, not even as a dead letter. */
struct outbox_limits {
    size_t message_bytes, queue_bytes;
};
struct outbox_limits engine_outbox_limits(const struct engine *e);

/* Finds the next outbox source whose `allow` patterns match the queue. *cursor starts at 0. The name is valid until the next write. */
bool engine_outbox_next_for(const struct engine *e, struct span queue, size_t *cursor,
                            struct span *ret_name);

/* The stored receipts of a source. The caller frees them. */
struct outbox_receipts *engine_outbox_receipts(const struct engine *e, struct span name);

enum outbox_outcome {
    OUTBOX_UNDECIDED,
    OUTBOX_ENQUEUED,
    OUTBOX_DEAD_LETTER,
    OUTBOX_REPEATED,   /* it was stored earlier, or its queue knows its idempotency key */
    OUTBOX_QUEUE_FULL, /* the first row that its queue has refused */
    OUTBOX_BEHIND,     /* a later row for that queue */
};

struct outbox_batch {
    struct outbox_row rows[OUTBOX_BATCH_ROWS];       /* parsed, and in the order of their ids */
    enum outbox_outcome outcomes[OUTBOX_BATCH_ROWS]; /* initially OUTBOX_UNDECIDED */
    size_t count, done; /* the outcomes of the first `done` rows are final */
};

/* Stores some of the remaining rows, in one frame with their receipts, and advances `done`. It may also have done so after
 * ERR_DISK_FULL or ERR_MEMORY_FULL. ERR_NO_QUEUE if the source is gone; ERR_TOO_MANY_QUEUES if its queue cannot be created. */
enum err engine_outbox_store(struct engine *e, int64_t now, struct span name,
                             struct outbox_receipts *receipts,
                             struct outbox_batch *batch) MUST_CHECK;

/* False while the queue would refuse a message with a payload of this size. */
bool engine_outbox_queue_has_room(const struct engine *e, struct span queue, size_t payload_bytes);
