/* The headers' table of AMQP 0-9-1 as bytes: walked, made from JSON, and changed as its JSON was, so
 * that what was not changed keeps its type and its bytes. Pure functions; any thread. */
#pragma once

#include "base/json.h"

/* One entry after the other, of a table that was checked: false after the last. `rest` begins as the
 * table without its 4 bytes of length. */
struct table_item {
    struct span key;
    uint8_t letter;
    struct span value; /* with its own length before it, if it has one */
    struct span whole; /* the entry as on the wire */
};
bool table_next(struct span *rest, struct table_item *ret);
/* The same for the values of an array (without key). */
bool array_next(struct span *rest, struct table_item *ret);
/* The first of bytes that nobody checked; false, and nothing taken, when there is no whole one. */
bool table_item_take(struct span *in, bool has_key, struct table_item *ret);

/* Appends an entry's name. One over 255 bytes is stored as an empty name, this letter, a 32-bit length and
 * the bytes. That form is valid only at the top level of a stored header list, and never on the wire. */
#define TABLE_LONG_NAME 'N'
void table_add_name(struct span name, struct buf *out);

/* Appends an object as a table, its length before it: strings S, {"base64": "..."} x, whole numbers
 * l, others d, bool t, null V, arrays A, objects F. What is deeper than PROPERTIES_DEPTH_MAX becomes
 * its JSON text, a name of more than 255 bytes is cut. */
void table_wire_from_json(const struct json *object, struct buf *out);
/* The same for the text of a valid object, as a header list: without the length, and with whole top-level names.
 * The result replaces the contents of `memory`. */
struct span header_list_from_json(struct span text, struct buf *memory);

/* Appends the table `wire` (checked, its length before it), which was shown as the object `shown`, as
 * it is when that is changed to `wanted`. An entry of the same value keeps its bytes, one of another
 * keeps its letter where that can hold it, and what JSON cannot show stays. */
void table_wire_change(struct span wire, const struct json *shown, const struct json *wanted,
                       struct buf *out);
