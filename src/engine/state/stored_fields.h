/* Writes the integer members of a struct as JSON, and reads them back, by a table. Pure functions. */
#pragma once

#include "base/json.h"

#include <stddef.h>

/* An integer or a flag in a struct, or one in each element of an array. The names are stored, so a renamed member keeps its old one. */
struct stored_field {
    const char *name; /* NULL ends a table */
    size_t offset, size, count, stride;
};

/* clang-format off */
#define SIZE_OF(type, member) sizeof(((struct type *)0)->member)
#define FIELD(type, member) {#member, offsetof(struct type, member), SIZE_OF(type, member), 1, 0}
/* NOLINTBEGIN(bugprone-macro-parentheses): the arguments are parts of a member's name */
#define COLUMN(type, array, member)                                                              \
    {#array "." #member, offsetof(struct type, array[0].member), SIZE_OF(type, array[0].member), \
     SIZE_OF(type, array) / SIZE_OF(type, array[0]), SIZE_OF(type, array[0])}
/* NOLINTEND(bugprone-macro-parentheses) */
/* clang-format on */

/* Appends the members to an open object. Each is an array without its trailing zeros. */
void stored_fields_write(const struct stored_field *table, const void *object,
                         struct json_writer *w);
/* A missing member reads as 0. */
void stored_fields_read(const struct stored_field *table, const struct json *from, void *object);
