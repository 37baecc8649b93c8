/* Field tables of AMQP 0-9-1: as on the wire, as librabbitmq's structs, as JSON. Pure but for the
 * pool; any thread that owns its pool.
 *
 * librabbitmq's decoder recurses as deep as the bytes say, and trusts a table's own length only
 * loosely: table_check walks before it, always (src/protocols/README.md#amqp-0-9-1). */
#pragma once

#include "model/metadata/header_table.h"

#if __has_include(<rabbitmq-c/amqp.h>) /* since version 0.12 */
#include <rabbitmq-c/amqp.h>
#else
#include <amqp.h>
#endif

#define TABLE_DEPTH_MAX 32 /* tables and arrays within one another; deeper is a syntax error */

struct method_pool; /* amqp/method.h */

/* A table as on the wire, its length before it: true when it is well formed (every length, every
 * letter, TABLE_DEPTH_MAX) and takes exactly n bytes (*ret_bytes) or, when ret_bytes is NULL, all of
 * it. */
bool table_check(struct span wire, size_t *ret_bytes);
/* Rewrites, in place, the letters that many clients cannot read: L becomes l, U becomes s; their
 * values have the same bytes. Only of a table that was checked. */
void table_normalise(uint8_t *wire, size_t n);

/* Appends the table without the entries of the key `skip` (or NULL) at its top, and with all whole
 * numbers but I as l: some clients read b, B, s, u, i, U and L as something else, or not at all. What
 * no other letter can hold (d, f, D) stays. Only of a table that was checked. */
void table_add_widened(struct span wire, const char *skip, struct buf *out);

/* ERR_INVALID when table_check says no. All of it lies in the pool; letters are normalised. */
enum err table_read(struct method_pool *p, struct span wire, amqp_table_t *ret) MUST_CHECK;
/* At most TABLE_DEPTH_MAX deep, of letters that table_read gives. */
void table_write(const amqp_table_t *t, struct buf *out);

/* Appends the table as a JSON object, as headers_to_json does (model/metadata/value.h). */
void table_to_json(const amqp_table_t *t, const char *skip, struct buf *out);

/* The other way (model/metadata/header_table.h). */
amqp_table_t table_from_json(struct method_pool *p, const struct json *object);
