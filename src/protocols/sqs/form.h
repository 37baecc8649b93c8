/* The parameters of the Query protocol as the JSON that the same request has in the other binding: pure functions,
 * bytes in, text out. */
#pragma once

#include "base/bytes.h"

#include <stdbool.h>

#define FORM_PARAMETERS 4096 /* over it, it is refused */

/* Appends the JSON object of a form's, or a query's, parameters; all values are texts. Bytes that are no UTF-8 are
 * U+FFFD. False: it is malformed, or has too many parameters. */
bool form_to_json(struct span form, struct buf *out);
/* The value of a parameter as sent; p is NULL when there is none. */
struct span form_find(struct span form, const char *name);
