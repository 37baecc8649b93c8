/* The contents of a checkpoint's blocks: rows of integers. Pure functions; any thread.
 *
 * A row is a bit mask of the columns that differ from the previous row of its block, then those differences
 * as zigzag varints. Neighboring messages are similar, so a dead letter takes 7 to 10 bytes.
 *
 * Any change here, or to the meaning of a stored field, needs a new CHECKPOINT_FORMAT. */
#pragma once

#include "base/bytes.h"

enum block_kind {
    BLOCK_BEGIN = 1,   /* the number of messages; the hash seed of `struct renumbered` */
    BLOCK_DESTINATION, /* is_outbound, is_incomplete; texts: topic, consumer */
    BLOCK_RECORD,      /* type, position, size in the log; texts: meta, data */
    BLOCK_AUDIT,       /* number, position, size */
    BLOCK_PAYLOAD,     /* number, position, size */
    BLOCK_KEY_STATE,   /* queue, hash of the key, time of the change, position, size */
    BLOCK_MESSAGE,     /* enum message_column */
    BLOCK_KEY,         /* an idempotency key: queue, id, expiry time, hash (2 columns) */
    BLOCK_RENUMBERED,  /* id, hash */
    BLOCK_UID,         /* id, address (2 columns). Only a log in record format 10 has any */
    BLOCK_KIND_END,
};

/* Those that change most often come first, which keeps the mask short. */
enum message_column {
    COLUMN_ID,
    COLUMN_POSITION8,
    COLUMN_HISTORY8,
    COLUMN_GROUP,
    COLUMN_UPDATED_AT,
    COLUMN_HISTORY_BYTES,
    COLUMN_DEAD_SEQ, /* minus the id */
    COLUMN_BYTES8,
    COLUMN_PAYLOAD_BYTES,
    COLUMN_FLAGS,
    COLUMN_ERROR8,          /* minus COLUMN_HISTORY8 */
    COLUMN_FIRST_FAILED_AT, /* these five: minus COLUMN_UPDATED_AT */
    COLUMN_DIED_AT,
    COLUMN_NEXT_AT,
    COLUMN_EXPIRES_AT,
    COLUMN_IDEMPOTENCY_UNTIL,
    COLUMN_KEY,  /* of its line or its crowd */
    COLUMN_RANK, /* minus the id */
    COLUMN_ARRIVAL,
    COLUMN_DELIVERIES,
    COLUMN_RETRY_COUNT,
    COLUMN_SHARED_PAYLOAD,
    COLUMN_QUEUE,
    COLUMN_STATE,
    COLUMN_REASON,
    COLUMN_PRIORITY,
    COLUMN_MAX_RETRIES,
    COLUMN_UNTRIED,
    COLUMN_CROWD,
    COLUMN_VERSION,
    COLUMN_EDITED_TO,
    COLUMN_JOB,
    COLUMN_JOB_PART,
    COLUMN_DELIVERIES_BEFORE,
    COLUMN_REDRIVE_COUNT,
    COLUMN_DESTINATION,
    COLUMN_HOLD_QUEUE,
    COLUMN_HOLD_KEY,
    COLUMN_HOLD_RANK,
    COLUMN_POSTPONED_STEPS,
    COLUMN_COUNT,
};

struct row {
    uint64_t columns[COLUMN_COUNT];
    struct span texts[2];
};

/* Appends a row of that kind. `previous` is zero at the start of a block, and is updated. */
void row_put(struct buf *out, enum block_kind kind, struct row *previous, const struct row *row);
/* Reads the next row from `in` over the previous one. False if the bytes are invalid. */
bool row_get(struct span *in, enum block_kind kind, struct row *row) MUST_CHECK;

/* The first column of BLOCK_DESTINATION. Only a log in record format 9 has outbox rows. */
enum destination_kind { DESTINATION_WORKERS, DESTINATION_BROKER, DESTINATION_OUTBOX_ROW };
