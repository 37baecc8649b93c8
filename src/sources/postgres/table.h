/* The statements on an outbox table (src/sources/postgres/README.md#no-position), under the rules of sources/connector.h. After an error,
 * the table can only be closed. One thread at a time. */
#pragma once

#include "base/limits.h"
#include "engine/outbox.h"
#include "sources/connector.h"

#define OUTBOX_COUNT_MAX 10000000 /* rows that outbox_table_measure looks at */

#define OUTBOX_SIGHTING_MS 2000 /* how long a reader's last statement counts as a sign of it */
#define OUTBOX_TABLE_ID_SIZE 64

struct outbox_table;

struct full_queue {
    char name[LIMIT_QUEUE_NAME + 1];
    size_t payload_bytes; /* of the message that it has refused */
};

/* Validates the name of the table, without I/O. */
bool outbox_table_check_name(struct source_context *context);
/* NULL after source_fail(). */
struct outbox_table *outbox_table_open(struct source_context *context, struct outbox_limits limits);
/* Replaces the connection, and tests the permission to delete. No deletion may be in progress. */
bool outbox_table_reconnect(struct outbox_table *t);
void outbox_table_close(struct outbox_table *t);

struct outbox_exclusions {
    const struct full_queue *queues;
    size_t queue_count;
    const struct outbox_key *rows;
    size_t row_count;
};
/* Reads the first committed rows that are within the limits, and not excluded. The rows are not parsed, and their texts are valid until the
 * next read or outbox_table_release_rows. *ret_has_more is true if the batch is full. */
bool outbox_table_read(struct outbox_table *t, const struct outbox_exclusions *excluded,
                       struct outbox_batch *ret, bool *ret_has_more);
/* Makes the next read as cheap as possible. */
void outbox_table_begin_with_one_row(struct outbox_table *t);
void outbox_table_release_rows(struct outbox_table *t);
/* Succeeds only if none of these rows remains. Without any, it still tests the permission. */
bool outbox_table_delete(struct outbox_table *t, const struct outbox_key *keys, size_t count);
/* The same in two steps, for at most one batch. No other statement may run between them. Without the first, the second does nothing. */
bool outbox_table_begin_delete(struct outbox_table *t, const struct outbox_key *keys, size_t count);
bool outbox_table_await_delete(struct outbox_table *t);
/* Since the table was opened. */
uint64_t outbox_table_deleted_count(const struct outbox_table *t);

struct outbox_backlog {
    int64_t rows; /* -1: there are some, but counting them has failed */
    int64_t min_id, max_id;
    int64_t oldest_ms;     /* the age of the oldest row, by the database's clock */
    bool has_oversized;    /* a row exceeds the limits, or lacks its uuid */
    int64_t oversized_id;  /* the first such row */
    bool has_other_reader; /* another process has announced itself */
    /* The same for every URL and name that lead to this table, until the database restarts. Never empty. */
    char table_id[OUTBOX_TABLE_ID_SIZE];
};
/* Call it before the first read, which uses the difference of the clocks. */
bool outbox_table_measure(struct outbox_table *t, struct outbox_backlog *ret);

/* Sets whether other servers see this one as a reader of the table. */
void outbox_table_announce(struct outbox_table *t, bool is_reader);

/* After a measurement: warns if delays cannot count from the column. */
bool outbox_table_report_created_at(struct outbox_table *t, struct source_report *report);
/* Adds the warnings of the connection test. */
void outbox_table_report(const struct outbox_table *t, struct source_report *report);
