/* Searches in a message's bytes without parsing them. Private to model/filter/. */
#pragma once

#include "model/content/reader.h"
#include "model/filter/filter.h"

/* True if a `text` term occurs in the text, as it is or with JSON escapes decoded. */
bool term_occurs_in(const struct filter_term *t, struct span text, struct message_reader *r);
/* True if the payload looks like plain JSON and cannot contain a value that the `payload` term matches. */
bool term_excludes(const struct filter_term *t, struct span payload, struct message_reader *r);
