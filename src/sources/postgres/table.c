#include "sources/postgres/table.h"

#include "base/be.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/number.h"
#include "sources/postgres/connection.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/random.h>

enum { IDENTIFIER_BYTES_MAX = 63, BATCH_BYTES = 1024 * 1024, CLOCK_TOLERANCE_MS = 1000 };

#define COLUMNS                                                                                          \
    "id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, uuid uuid NOT NULL DEFAULT gen_random_uuid(), " \
    "created_at timestamptz NOT NULL DEFAULT clock_timestamp(), queue text NOT NULL, message text NOT NULL"

/* In seconds since the epoch. NULL unless the column has a time zone; coalesce() resolves a domain to its base type. */
#define CREATED_SECONDS                                                                            \
    "CASE WHEN pg_typeof(coalesce(created_at, NULL)) = 'timestamptz'::regtype THEN date_part('epoch', created_at::timestamptz) END"

/* The digest of a row (README.md#receipts). PostgreSQL cannot change these functions, because hash partitions depend on their results.
 * Receipts store the digest, so these expressions must not change either. */
#define ROW_DIGEST                                                                                                           \
    "hashtextextended(coalesce(message::text, '') COLLATE \"C\", hashtextextended(coalesce(queue::text, '') COLLATE \"C\", " \
    "uuid_hash_extended(uuid::uuid, id::bigint # CASE uuid::uuid WHEN '00000000-0000-0000-0000-000000000000' "               \
    "THEN hash_array_extended(ARRAY[created_at], 0) ELSE 0 END)))"
/* A view may compute a column anew for each statement, as with now(). Its rows would then never match their keys. */
#define VIEW_ROW_DIGEST "uuid_hash_extended(uuid::uuid, id::bigint)"

struct outbox_table {
    struct postgres *connection;
    struct outbox_limits limits;
    struct buf name;       /* quoted */
    const char *digest;    /* the expression for this table */
    bool is_converted;     /* a text may grow on its way to UTF-8 */
    int64_t clock_lead_ms; /* of this machine's clock over the database's */
    struct buf sql;
    PGresult *rows;
    bool is_deleting;
    struct buf deleting; /* the keys of that statement */
    uint64_t deleted_count;
    int64_t oid; /* known after a measurement */
    bool is_reader;
    size_t row_limit;     /* of the next read */
    struct buf oversized; /* the keys of rows that reads have found too large, and now skip */
    bool is_at_end;       /* the last read has found no further rows */

    /* The last row that was read, and whether its uuid differed from that of the row before. */
    int64_t last_id;
    uint8_t last_uuid[OUTBOX_UUID_BYTES];
    bool uuids_vary;
};

/* -- the name ---------------------------------------------------------------------------------- */

struct table_name {
    struct span schema, table; /* schema.p is NULL without one */
};

static struct table_name split_name(const char *text) {
    const char *dot = strchr(text, '.');
    return dot ? (struct table_name){span_of(text, (size_t)(dot - text)), span_str(dot + 1)}
               : (struct table_name){.table = span_str(text)};
}

static bool is_identifier(struct span name) {
    return name.n > 0 && name.n <= IDENTIFIER_BYTES_MAX && !memchr(name.p, '.', name.n);
}

bool outbox_table_check_name(struct source_context *context) {
    const struct table_name name = split_name(context->config->outbox);
    return (is_identifier(name.table) && (name.schema.p == NULL || is_identifier(name.schema))) ||
           source_fail(
               context,
               "the outbox must be TABLE or SCHEMA.TABLE, without quotes, and each of 1 to %d bytes",
               IDENTIFIER_BYTES_MAX);
}

/* -- running statements -------------------------------------------------------------------------- */

static void add_grant(const struct outbox_table *t, struct buf *out) {
    const struct span schema = split_name(t->connection->context->config->outbox).schema;
    const struct span user = span_str(PQuser(t->connection->pg));
    if (schema.n > 0) {
        buf_add_str(out, "GRANT USAGE ON SCHEMA ");
        postgres_add_identifier(schema, out);
        buf_add_str(out, " TO ");
        postgres_add_identifier(user, out);
        buf_add_str(out, "; ");
    }
    buf_printf(out, "GRANT SELECT, DELETE ON %.*s TO ", (int)t->name.n, t->name.p);
    postgres_add_identifier(user, out);
    buf_add_byte(out, ';');
}

/* Adds the SQL that corrects the last error. */
static void explain_error(const struct outbox_table *t) {
    const struct postgres *c = t->connection;
    struct buf text = {.max = SIZE_MAX};
    if (strcmp(c->sqlstate, "42P01") == 0) { /* undefined_table */
        buf_printf(&text, "the table does not exist; run: CREATE TABLE %.*s (" COLUMNS "); ",
                   (int)t->name.n, t->name.p);
        const size_t without_grant = text.n;
        add_grant(t, &text);
        if (text.n > POSTGRES_ERROR_BYTES_MAX) /* the next attempt prints the grant */
            text.n = without_grant;
    } else if (strcmp(c->sqlstate, "42703") == 0) { /* undefined_column */
        buf_printf(&text, "%s; the table needs these columns: " COLUMNS, c->context->error);
    } else if (strcmp(c->sqlstate, "42501") == 0) { /* insufficient_privilege */
        if (strstr(c->context->error, "row-level security") != NULL) {
            buf_printf(
                &text,
                "%s; create the table in another schema that needs no row-level security, or run: ALTER ROLE ",
                c->context->error);
            postgres_add_identifier(span_str(PQuser(c->pg)), &text);
            buf_add_str(&text, " BYPASSRLS;");
        } else {
            buf_printf(&text, "%s; run: ", c->context->error);
            add_grant(t, &text);
        }
    }
    if (text.n > 0)
        (void)source_fail(c->context, "%.*s", (int)text.n, text.p);
    buf_release(&text);
}

/* A reader's statements begin with a comment, which other servers see in pg_stat_activity. */
#define READER_COMMENT "nixie reads table "

static uint64_t process_token;

static void choose_process_token(void) {
    if (getrandom(&process_token, sizeof process_token, 0) != sizeof process_token)
        process_token = (uint64_t)clock_now_ms();
}

static uint64_t own_token(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, choose_process_token);
    return process_token;
}

/* Sends and empties t->sql. */
static bool send_sql(struct outbox_table *t) {
    char comment[96] = "";
    if (t->is_reader)
        snprintf(comment, sizeof comment, "/* " READER_COMMENT "%" PRId64 " as %" PRIx64 " */ ",
                 t->oid, own_token());
    const bool ok = postgres_send(t->connection, comment, buf_span(&t->sql));
    buf_clear(&t->sql);
    return ok;
}

/* NULL unless the result has so many columns. */
static PGresult *receive(struct outbox_table *t, int columns) {
    PGresult *result = postgres_receive(t->connection);
    if (result == NULL) {
        explain_error(t);
    } else if (PQnfields(result) != columns) {
        (void)source_fail(t->connection->context, "the database returned an unexpected result");
        PQclear(result);
        result = NULL;
    }
    return result;
}

static PGresult *run(struct outbox_table *t, int columns) {
    return send_sql(t) ? receive(t, columns) : NULL;
}

static struct span text_at(const PGresult *result, int row, int column) {
    return span_of(PQgetvalue(result, row, column), (size_t)PQgetlength(result, row, column));
}

/* These two return 0 for NULL, and for a missing row. */
static int64_t integer_at(const PGresult *result, int row, int column) {
    return row < PQntuples(result) ? strtoll(PQgetvalue(result, row, column), NULL, 10) : 0;
}

/* Of seconds since the epoch, which may be infinite. */
static int64_t time_at(const PGresult *result, int row, int column) {
    const double ms =
        row < PQntuples(result) ? 1000 * strtod(PQgetvalue(result, row, column), NULL) : 0;
    return ms > 0 ? ms < (double)LIMIT_TIME_MS ? (int64_t)ms : LIMIT_TIME_MS : 0;
}

/* -- opening ----------------------------------------------------------------------------------- */

static bool choose_encoding(struct outbox_table *t) {
    const char *encoding = PQparameterStatus(t->connection->pg, "server_encoding");
    const bool holds_any_bytes = encoding != NULL && strcmp(encoding, "SQL_ASCII") == 0;
    t->is_converted = !holds_any_bytes && (encoding == NULL || strcmp(encoding, "UTF8") != 0);
    if (!holds_any_bytes)
        return true;
    /* Otherwise one row that is not UTF-8 would fail every read. Pools keep this setting for their client. */
    buf_add_str(&t->sql, "SET client_encoding = 'SQL_ASCII'");
    PGresult *result = run(t, 0);
    const bool ok = result != NULL;
    PQclear(result);
    return ok;
}

static bool choose_digest(struct outbox_table *t) {
    buf_add_str(&t->sql, "SELECT (relkind = 'v')::int FROM pg_class WHERE oid = ");
    postgres_add_literal(buf_span(&t->name), &t->sql);
    buf_add_str(&t->sql, "::regclass");
    PGresult *result = run(t, 1);
    if (result == NULL)
        return false;
    t->digest = integer_at(result, 0, 0) ? VIEW_ROW_DIGEST : ROW_DIGEST;
    PQclear(result);
    return true;
}

static bool connect_table(struct outbox_table *t, struct source_context *context) {
    t->connection = postgres_connect(context);
    return t->connection != NULL && choose_encoding(t) && choose_digest(t);
}

struct outbox_table *outbox_table_open(struct source_context *context,
                                       struct outbox_limits limits) {
    struct outbox_table *t = mem_alloc(sizeof *t);
    *t = (struct outbox_table){.limits = limits,
                               .name.max = SIZE_MAX,
                               .sql.max = SIZE_MAX,
                               .deleting.max = SIZE_MAX,
                               .oversized.max = SIZE_MAX,
                               .row_limit = OUTBOX_BATCH_ROWS};
    const struct table_name name = split_name(context->config->outbox);
    if (name.schema.n > 0) {
        postgres_add_identifier(name.schema, &t->name);
        buf_add_byte(&t->name, '.');
    }
    postgres_add_identifier(name.table, &t->name);
    if (connect_table(t, context))
        return t;
    outbox_table_close(t);
    return NULL;
}

/* Closes first, because the role may be limited to one connection. */
bool outbox_table_reconnect(struct outbox_table *t) {
    struct source_context *context = t->connection->context;
    postgres_close(t->connection);
    return connect_table(t, context) && outbox_table_delete(t, NULL, 0);
}

void outbox_table_close(struct outbox_table *t) {
    PQclear(t->rows);
    if (t->connection != NULL)
        postgres_close(t->connection);
    buf_release(&t->name);
    buf_release(&t->sql);
    buf_release(&t->deleting);
    buf_release(&t->oversized);
    free(t);
}

/* -- keys -------------------------------------------------------------------------------------- */

static void add_ids(struct buf *sql, const struct outbox_key *keys, size_t count) {
    buf_add_str(sql, "'{");
    for (size_t i = 0; i < count; i++) {
        buf_add_str(sql, i > 0 ? "," : "");
        buf_add_i64(sql, keys[i].id);
    }
    buf_add_str(sql, "}'::bigint[]");
}

static void add_digests(struct buf *sql, const struct outbox_key *keys, size_t count) {
    buf_add_str(sql, "'{");
    for (size_t i = 0; i < count; i++) {
        buf_add_str(sql, i > 0 ? "," : "");
        buf_add_i64(sql, keys[i].digest);
    }
    buf_add_str(sql, "}'::bigint[]");
}

static void add_uuids(struct buf *sql, const struct outbox_key *keys, size_t count) {
    buf_add_str(sql, "decode('");
    for (size_t i = 0; i < count; i++) {
        char hex[2 * OUTBOX_UUID_BYTES];
        number_put_hex(be_get64(keys[i].uuid), 16, hex);
        number_put_hex(be_get64(keys[i].uuid + 8), 16, hex + 16);
        buf_add(sql, hex, sizeof hex);
    }
    buf_add_str(sql, "', 'hex')");
}

static bool all_have_uuids(const struct outbox_key *keys, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (outbox_uuid_is_zero(keys[i].uuid))
            return false;
    return true;
}

static bool is_ascending(const struct outbox_key *keys, size_t count) {
    for (size_t i = 1; i < count; i++)
        if (keys[i].id <= keys[i - 1].id)
            return false;
    return count > 0;
}

/* How many ids in the range of ascending keys are not theirs. */
static uint64_t count_gaps(const struct outbox_key *keys, size_t count) {
    return (uint64_t)keys[count - 1].id - (uint64_t)keys[0].id - (count - 1);
}

static void add_has_id(struct buf *sql, const struct outbox_key *keys, size_t count) {
    if (is_ascending(keys, count) && count_gaps(keys, count) == 0) {
        buf_printf(sql, "id BETWEEN %" PRId64 " AND %" PRId64, keys[0].id, keys[count - 1].id);
    } else {
        buf_add_str(sql, "id IN (SELECT unnest(");
        add_ids(sql, keys, count);
        buf_add_str(sql, "))");
    }
}

/* The ids select through the index, and the digest, which covers the id, decides.
 *
 * The keys of one batch are ascending. For them, a scan of the range costs PostgreSQL half as much as a lookup of each, because a row's
 * position gives the only key that can match. Without gaps, uuids that identify their rows also save the digests. A sparse range may hold
 * the whole backlog of a full queue, whose digests must not be computed. */
static void add_is_among(struct outbox_table *t, const struct outbox_key *keys, size_t count) {
    struct buf *sql = &t->sql;
    if (!is_ascending(keys, count) || count_gaps(keys, count) > count) {
        buf_add_str(sql, "id = ANY (");
        add_ids(sql, keys, count);
        buf_printf(sql, ") AND %s = ANY (", t->digest);
        add_digests(sql, keys, count);
        buf_add_byte(sql, ')');
        return;
    }
    buf_printf(sql, "id BETWEEN %" PRId64 " AND %" PRId64 " AND ", keys[0].id, keys[count - 1].id);
    if (count_gaps(keys, count) == 0 && all_have_uuids(keys, count)) {
        buf_add_str(sql, "uuid_send(uuid::uuid) = substr(");
        add_uuids(sql, keys, count);
        buf_printf(sql, ", 16 * (id - %" PRId64 ")::int + 1, 16)", keys[0].id);
    } else {
        buf_printf(sql, "%s = (", t->digest);
        add_digests(sql, keys, count);
        buf_add_str(sql, ")[width_bucket(id::bigint, ");
        add_ids(sql, keys, count);
        buf_add_str(sql, ")]");
    }
}

/* -- reading ----------------------------------------------------------------------------------- */

/* Without a conversion, the database knows a size without loading the text. */
static void add_size(struct outbox_table *t, const char *column) {
    if (t->is_converted)
        buf_printf(&t->sql, "coalesce(octet_length(convert_to(%s::text, 'UTF8')), 0)", column);
    else
        buf_printf(&t->sql, "coalesce(octet_length(%s::text), 0)", column);
}

/* Only the rows within the limit are converted to text, and OFFSET 0 makes that happen once, which matters for jsonb. Its ORDER BY saves
 * a sort. The running sum ends the batch with the row that reaches BATCH_BYTES. An oversized row comes without its digest and its texts. */
static void write_select(struct outbox_table *t, const struct outbox_exclusions *excluded) {
    struct buf *sql = &t->sql;
    buf_printf(
        sql,
        "SELECT id, uuid::uuid, " CREATED_SECONDS ", CASE WHEN fits THEN queue END, "
        "CASE WHEN fits THEN message END, CASE WHEN fits THEN %s END "
        "FROM (SELECT *, sum(bytes * fits::int) OVER (ORDER BY id ROWS UNBOUNDED PRECEDING) AS total "
        "FROM (SELECT *, bytes <= %zu AND ",
        t->digest, t->limits.message_bytes);
    add_size(t, "queue");
    buf_printf(sql, " <= %zu AS fits FROM (SELECT *, ", t->limits.queue_bytes);
    add_size(t, "message");
    buf_printf(
        sql,
        " AS bytes FROM (SELECT id, uuid, created_at, queue::text, message::text "
        "FROM (SELECT id, uuid, created_at, queue, message FROM %.*s WHERE id IS NOT NULL AND uuid IS NOT NULL",
        (int)t->name.n, t->name.p);
    if (t->oversized.n > 0) {
        buf_add_str(sql, " AND id <> ALL (");
        add_ids(sql, (const void *)t->oversized.p, t->oversized.n / sizeof(struct outbox_key));
        buf_add_byte(sql, ')');
    }
    if (excluded->row_count > 0) {
        buf_add_str(sql, " AND NOT (");
        add_has_id(sql, excluded->rows, excluded->row_count);
        buf_add_byte(sql, ')');
    }
    for (size_t i = 0; i < excluded->queue_count; i++) {
        buf_add_str(sql, i == 0 ? " AND coalesce(queue::text, '') NOT IN (" : ", ");
        postgres_add_literal(span_str(excluded->queues[i].name), sql);
    }
    buf_printf(
        sql,
        "%s ORDER BY id LIMIT %zu) AS first_rows ORDER BY id OFFSET 0) AS texts) AS sized) AS judged) AS summed "
        "WHERE total - bytes < %d OR NOT fits ORDER BY id",
        excluded->queue_count > 0 ? ")" : "", t->row_limit, BATCH_BYTES);
}

void outbox_table_begin_with_one_row(struct outbox_table *t) {
    t->row_limit = 1;
}

void outbox_table_release_rows(struct outbox_table *t) {
    PQclear(t->rows);
    t->rows = NULL;
}

/* Unless it may be the same in every row. */
static void add_uuid_to_key(struct outbox_table *t, struct outbox_row *row) {
    if (row->key.id != t->last_id) /* a row that was not stored is read again */
        t->uuids_vary = !outbox_uuid_is_zero(t->last_uuid) &&
                        memcmp(t->last_uuid, row->uuid, sizeof row->uuid) != 0;
    if (t->uuids_vary)
        memcpy(row->key.uuid, row->uuid, sizeof row->uuid);
    t->last_id = row->key.id;
    memcpy(t->last_uuid, row->uuid, sizeof row->uuid);
}

bool outbox_table_read(struct outbox_table *t, const struct outbox_exclusions *excluded,
                       struct outbox_batch *ret, bool *ret_has_more) {
    enum { ID, UUID, CREATED_AT, QUEUE, MESSAGE, DIGEST, COLUMN_COUNT };
    outbox_table_release_rows(t);
    write_select(t, excluded);
    if ((t->rows = run(t, COLUMN_COUNT)) == NULL)
        return false;
    const int returned = MIN(PQntuples(t->rows), OUTBOX_BATCH_ROWS);
    size_t count = 0, bytes = 0;
    for (int i = 0; i < returned; i++) {
        struct outbox_row *row = &ret->rows[count];
        *row = (struct outbox_row){
            .key = {.id = integer_at(t->rows, i, ID), .digest = integer_at(t->rows, i, DIGEST)},
            .created_at = PQgetisnull(t->rows, i, CREATED_AT)
                              ? -1
                              : MAX(time_at(t->rows, i, CREATED_AT) + t->clock_lead_ms, 0),
            .queue = text_at(t->rows, i, QUEUE),
            .text = text_at(t->rows, i, MESSAGE)};
        if (!outbox_uuid_parse(text_at(t->rows, i, UUID), row->uuid) ||
            row->text.n > t->limits.message_bytes || row->queue.n > t->limits.queue_bytes)
            return source_fail(t->connection->context, "the database returned an unexpected row");
        add_uuid_to_key(t, row);
        if (!PQgetisnull(t->rows, i, DIGEST))
            ret->outcomes[count++] = OUTBOX_UNDECIDED;
        else
            buf_add(&t->oversized, &row->key, sizeof row->key);
        bytes += row->text.n;
    }
    ret->count = count;
    ret->done = 0;
    *ret_has_more = (size_t)returned == t->row_limit || bytes >= BATCH_BYTES;
    t->is_at_end = !*ret_has_more;
    if (count > 0) /* so many rows of this size fill a batch */
        t->row_limit = MIN(count * BATCH_BYTES / MAX(bytes, 1) + 1, OUTBOX_BATCH_ROWS);
    return true;
}

/* -- deleting ---------------------------------------------------------------------------------- */

static void write_on_deleted_rows(struct outbox_table *t, const char *command) {
    buf_printf(&t->sql, "%s FROM %.*s WHERE ", command, (int)t->name.n, t->name.p);
    add_is_among(t, (const void *)t->deleting.p, t->deleting.n / sizeof(struct outbox_key));
}

static bool receive_deleted_count(struct outbox_table *t) {
    PGresult *result = receive(t, 0);
    if (result == NULL)
        return false;
    t->deleted_count += strtoull(PQcmdTuples(result), NULL, 10);
    PQclear(result);
    return true;
}

/* For rows whose digest has changed, as after a migration, and for the receipts of release 0.9. */
static bool delete_by_uuid(struct outbox_table *t) {
    const struct outbox_key *keys = (const void *)t->deleting.p;
    for (size_t i = 0; i < t->deleting.n / sizeof *keys; i++) {
        if (outbox_uuid_is_zero(keys[i].uuid))
            continue;
        if (t->sql.n == 0)
            buf_printf(&t->sql, "DELETE FROM %.*s WHERE (id, uuid::uuid) IN (VALUES ",
                       (int)t->name.n, t->name.p);
        else
            buf_add_str(&t->sql, ", ");
        char uuid[OUTBOX_UUID_SIZE];
        outbox_uuid_format(keys[i].uuid, uuid);
        buf_printf(&t->sql, "(%" PRId64 ", '%s'::uuid)", keys[i].id, uuid);
    }
    if (t->sql.n == 0)
        return true;
    buf_add_byte(&t->sql, ')');
    return send_sql(t) && receive_deleted_count(t);
}

/* Fewer rows are deleted if some were gone already, but also if a trigger or a rule keeps them. */
static bool check_gone(struct outbox_table *t) {
    write_on_deleted_rows(t, "SELECT count(*)");
    PGresult *result = run(t, 1);
    if (result == NULL)
        return false;
    const int64_t left = integer_at(result, 0, 0);
    PQclear(result);
    return left == 0 ||
           source_fail(
               t->connection->context,
               "rows remain after their deletion; remove the trigger or rule that keeps them");
}

bool outbox_table_begin_delete(struct outbox_table *t, const struct outbox_key *keys,
                               size_t count) {
    buf_clear(&t->deleting);
    buf_add(&t->deleting, keys, count * sizeof *keys);
    write_on_deleted_rows(t, "DELETE");
    t->is_deleting = send_sql(t);
    return t->is_deleting;
}

bool outbox_table_await_delete(struct outbox_table *t) {
    if (!t->is_deleting)
        return true;
    t->is_deleting = false;
    const uint64_t expected = t->deleted_count + t->deleting.n / sizeof(struct outbox_key);
    return receive_deleted_count(t) &&
           (t->deleted_count >= expected || (delete_by_uuid(t) && check_gone(t)));
}

static bool delete_some(struct outbox_table *t, const struct outbox_key *keys, size_t count) {
    return outbox_table_begin_delete(t, keys, count) && outbox_table_await_delete(t);
}

bool outbox_table_delete(struct outbox_table *t, const struct outbox_key *keys, size_t count) {
    for (; count > OUTBOX_BATCH_ROWS; keys += OUTBOX_BATCH_ROWS, count -= OUTBOX_BATCH_ROWS)
        if (!delete_some(t, keys, OUTBOX_BATCH_ROWS))
            return false;
    return delete_some(t, keys, count);
}

uint64_t outbox_table_deleted_count(const struct outbox_table *t) {
    return t->deleted_count;
}

/* -- measuring --------------------------------------------------------------------------------- */

/* The lead changes only when a reading contradicts it. If it followed every reading, rows with the same delay could swap places. */
static void compare_clocks(struct outbox_table *t, int64_t sent_at, int64_t database_time) {
    const int64_t now = clock_now_ms(), expected = database_time + t->clock_lead_ms;
    if (expected < sent_at - CLOCK_TOLERANCE_MS || expected > now + CLOCK_TOLERANCE_MS)
        t->clock_lead_ms = now - database_time;
}

void outbox_table_announce(struct outbox_table *t, bool is_reader) {
    t->is_reader = is_reader;
}

/* PostgreSQL shows the statements of the same role. It is no error if it refuses to. */
static bool look_for_other_reader(struct outbox_table *t, bool *ret) {
    buf_printf(&t->sql,
               "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() "
               "AND state_change > clock_timestamp() - interval '%d ms' "
               "AND query LIKE '/* " READER_COMMENT "%" PRId64
               " as %%' AND split_part(query, ' ', 7) <> '%" PRIx64 "'",
               OUTBOX_SIGHTING_MS, t->oid, own_token());
    PGresult *result = run(t, 1);
    if (result == NULL)
        return postgres_recover(t->connection);
    *ret = integer_at(result, 0, 0) > 0;
    PQclear(result);
    return true;
}

/* Needs only the index. It names every column, so that a missing one is an error. */
static bool inspect(struct outbox_table *t, struct outbox_backlog *ret) {
    enum { NOW, DATABASE_ID, OID, MIN_ID, MAX_ID, HAS_ROWS, COLUMN_COUNT };
    const int n = (int)t->name.n;
    buf_add_str(
        &t->sql,
        "SELECT date_part('epoch', clock_timestamp()), concat_ws(' ', date_part('epoch', pg_postmaster_start_time()), "
        "(SELECT oid FROM pg_database WHERE datname = current_database())), ");
    postgres_add_literal(buf_span(&t->name), &t->sql);
    buf_printf(&t->sql,
               "::regclass::oid, (SELECT min(id) FROM %.*s), (SELECT max(id) FROM %.*s), "
               "EXISTS (SELECT uuid::uuid, created_at, queue, message FROM %.*s)::int",
               n, t->name.p, n, t->name.p, n, t->name.p);
    const int64_t sent_at = clock_now_ms();
    PGresult *result = run(t, COLUMN_COUNT);
    if (result == NULL)
        return false;
    compare_clocks(t, sent_at, time_at(result, 0, NOW));
    ret->rows = integer_at(result, 0, HAS_ROWS) ? -1 : 0;
    ret->min_id = integer_at(result, 0, MIN_ID);
    ret->max_id = integer_at(result, 0, MAX_ID);
    t->oid = integer_at(result, 0, OID);
    snprintf(ret->table_id, sizeof ret->table_id, "table %s %" PRId64,
             PQntuples(result) > 0 ? PQgetvalue(result, 0, DATABASE_ID) : "", t->oid);
    PQclear(result);
    return true;
}

/* If only the statement fails, the number stays unknown. */
static bool count_rows(struct outbox_table *t, struct outbox_backlog *ret) {
    enum { ROWS, OLDEST, NOW, KEYLESS, KEYLESS_ID, COLUMN_COUNT };
    buf_printf(
        &t->sql,
        "SET LOCAL statement_timeout = '5s'; SELECT count(*), min(" CREATED_SECONDS
        "), date_part('epoch', clock_timestamp()), "
        "count(*) FILTER (WHERE is_keyless), min(id) FILTER (WHERE is_keyless) "
        "FROM (SELECT id, created_at, id IS NULL OR uuid IS NULL AS is_keyless FROM %.*s LIMIT %d) AS waiting",
        (int)t->name.n, t->name.p, OUTBOX_COUNT_MAX);
    PGresult *result = run(t, COLUMN_COUNT);
    if (result == NULL)
        return postgres_recover(t->connection);
    ret->rows = integer_at(result, 0, ROWS);
    if (ret->rows > 0 && !PQgetisnull(result, 0, OLDEST))
        ret->oldest_ms = MAX(time_at(result, 0, NOW) - time_at(result, 0, OLDEST), 0);
    ret->has_oversized = integer_at(result, 0, KEYLESS) > 0;
    ret->oversized_id = integer_at(result, 0, KEYLESS_ID);
    PQclear(result);
    return true;
}

bool outbox_table_measure(struct outbox_table *t, struct outbox_backlog *ret) {
    *ret = (struct outbox_backlog){0};
    if (!inspect(t, ret) || (ret->rows != 0 && !count_rows(t, ret)))
        return false;
    if (t->oversized.n > 0 && ret->rows != 0) {
        const struct outbox_key *first = (const void *)t->oversized.p;
        ret->has_oversized = true;
        ret->oversized_id = first->id;
    }
    if (t->is_at_end) /* the next reads find those that are still there, and still too large */
        buf_clear(&t->oversized);
    t->is_at_end = false;
    return look_for_other_reader(t, &ret->has_other_reader);
}

bool outbox_table_report_created_at(struct outbox_table *t, struct source_report *report) {
    enum { HAS_ZONE, IS_FILLED, COLUMN_COUNT };
    buf_printf(
        &t->sql,
        "SELECT ('timestamptz'::regtype IN (t.oid, typbasetype))::int, (attnotnull OR atthasdef)::int "
        "FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = %" PRId64
        " AND attname = 'created_at'",
        t->oid);
    PGresult *result = run(t, COLUMN_COUNT);
    if (result == NULL)
        return postgres_recover(t->connection);
    const bool has_zone = integer_at(result, 0, HAS_ZONE),
               is_filled = integer_at(result, 0, IS_FILLED);
    PQclear(result);
    if (!has_zone || !is_filled)
        source_report_note(
            report, true,
            "%s, so a delay counts from the reading of the row. Leave the column to its default, and "
            "run: ALTER TABLE %.*s %sALTER created_at SET DEFAULT clock_timestamp();",
            has_zone ? "The column created_at has no default, and may be NULL"
                     : "The column created_at has no time zone",
            (int)t->name.n, t->name.p,
            has_zone
                ? ""
                : "ALTER created_at DROP DEFAULT, ALTER created_at TYPE timestamptz USING now(), ");
    return true;
}

void outbox_table_report(const struct outbox_table *t, struct source_report *report) {
    PGconn *pg = t->connection->pg;
    if (PQhost(pg)[0] == '/') /* a Unix socket */
        return;
    if (!PQsslInUse(pg))
        source_report_note(
            report, false,
            "The connection is not encrypted. To require TLS, add ?sslmode=verify-full to the URL.");
    else if (!t->connection->verifies_server)
        source_report_note(
            report, false,
            "The server's identity is not verified. To verify it, use ?sslmode=verify-full in the URL.");
}
