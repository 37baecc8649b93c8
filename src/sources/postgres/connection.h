/* A connection to PostgreSQL, under the rules of sources/connector.h. It keeps no state in the session, so it also works through a pool
 * that assigns a server connection for each transaction. One thread at a time. */
#pragma once

#include "sources/connector.h"

#include <libpq-fe.h>

#define POSTGRES_ERROR_BYTES_MAX 396 /* the HTTP API cuts a longer error text */

struct postgres {
    struct source_context *context;
    PGconn *pg;
    bool verifies_server; /* its certificate and its name */
    char sqlstate[6];     /* of the last error; empty unless the server reported it */
};

/* Validates the URL and the TLS options, without I/O. */
bool postgres_check(struct source_context *context);
/* NULL after source_fail(). */
struct postgres *postgres_connect(struct source_context *context);
void postgres_close(struct postgres *c);

/* Begins statements that run in one transaction, with a time limit. After a success, call postgres_receive before the next. */
bool postgres_send(struct postgres *c, const char *comment, struct span statements);
/* Waits for the result of the last statement, which the caller clears; NULL after source_fail(). */
PGresult *postgres_receive(struct postgres *c);
/* After that failure: true if only the statement has failed, and the connection is ready for the next. */
bool postgres_recover(struct postgres *c);

/* Appends a quoted identifier. */
void postgres_add_identifier(struct span name, struct buf *out);
/* Appends a quoted string. The text is UTF-8 without a NUL. */
void postgres_add_literal(struct span text, struct buf *out);
