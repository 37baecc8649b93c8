/* Changes to a JSON text that keep every other byte of it: no number is read and written again. The
 * text may be a foreign one (json_parse_foreign); a name that several members have leads nowhere.
 * Pure; any thread. */
#pragma once

#include "base/json.h"

/* A path: names between dots ("customer.id"), "quoted" (as a JSON string) where a name holds a dot,
 * a quote or is empty; digits index an array when the value there is one. */
#define JSON_PATH_NAMES_MAX 64

/* False when path is no path: empty, an empty name, a quote that is not closed or stands within a
 * name, no UTF-8, a NUL in a name, too many names. */
bool json_path_is_valid(struct span path);

/* The value at a path below root; NULL when there is none (or the path is not valid). */
const struct json *json_path_get(const struct json *root, struct span path);

/* Appends text with the value at path set to `value` (a JSON text, byte for byte): at most
 * text.n + value.n + 6 * (path.n + 1) bytes. A missing member is added last, missing objects
 * on the way are made, an array index must exist or be the array's length (appended).
 * On an error out is unchanged: ERR_INVALID when text or value is no JSON, the path is not valid or
 * leads through something that is neither object nor array, past the end of an array or to one of
 * several members of one name, or the result would have more levels than json_parse reads; ERR_TOO_LARGE when it does not fit out. */
enum err json_edit_set(struct span text, struct span path, struct span value,
                       struct buf *out) MUST_CHECK;
/* The same with the value at path removed, with one comma and the spaces around that (the comma
 * after it when it is the first). When there is nothing at the path, the text is appended as it is,
 * which is OK. On an error out is unchanged: ERR_INVALID when text is no JSON, the path is not
 * valid or leads to one of several members of one name, ERR_TOO_LARGE when the result does not fit out. */
enum err json_edit_remove(struct span text, struct span path, struct buf *out) MUST_CHECK;

/* -- for code that walks a tree and its text side by side ------------------------------------ */

/* The index of a member with this name, searching from `hint` on and then from the start. If there is none,
 * the object's count. `object` may be NULL. */
size_t json_find(const struct json *object, struct span name, size_t hint);
/* True if both have the same members in the same order, and their numbers are written alike. */
bool json_is_identical(const struct json *a, const struct json *b);

/* Consecutive parts of the text of an array or object. */
struct json_slice {
    struct span separator; /* the opening bracket or the comma, with the spaces around it */
    struct span name;      /* up to the value; empty in an array */
    struct span value;
};

/* A valid JSON text without the byte order mark and the spaces around its value. */
struct span json_trim(struct span text);
/* Cuts the trimmed text of `container` into one slice per item. A last slice has only a separator, which
 * ends with the closing bracket. The caller frees the result. */
struct json_slice *json_slices(const struct json *container, struct span text);
