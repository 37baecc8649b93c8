/* Evaluates the terms that need a message's stored parts: the words from WORD_ENQUEUED to WORD_PAYLOAD. Pure
 * functions; any thread. */
#pragma once

#include "model/content/reader.h"
#include "model/filter/filter.h"

/* `r` was opened on `v`. */
enum verdict term_ask_message(const struct filter_term *t, const struct message_view *v,
                              struct message_reader *r);
