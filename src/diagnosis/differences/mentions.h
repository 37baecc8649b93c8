/* Finds names and values in error texts. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Appends the words of a text in lowercase, each between spaces. "getZipCode" and "get_zip_code" give the same result. */
void words_add(struct span text, struct buf *out);
/* True if `words`, a result of words_add, contains the words of `name` in a row. Names of one character never match. */
bool words_contain(struct span words, struct span name);
/* The same for a list of names that ends with NULL. */
bool words_contain_any(struct span words, const char *const *names);
/* True if one of the words is an integer from `min` to `max`. */
bool words_contain_number(struct span words, double min, double max);
/* True if the words of an error say that another system was unreachable or overloaded. */
bool words_describe_outage(struct span words);
/* True if they object to a value. */
bool words_describe_bad_data(struct span words);

/* True if the value occurs in the text, and not just as a part of a word or number. */
bool text_quotes(struct span text, struct span value);
