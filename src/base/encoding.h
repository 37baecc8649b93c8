/* Texts as people save them: Windows writes a mark before UTF-8, or UTF-16. Any thread. */
#pragma once

#include "base/bytes.h"

/* "UTF-16" or "UTF-32" when the text begins as such a one does, with a mark or without; else NULL.
 * It needs the first four bytes. */
const char *encoding_is_wide(struct span s);

/* The text without the byte order mark of UTF-8, if it has one. */
struct span encoding_skip_mark(struct span s);

/* The text without white space at both ends. */
struct span encoding_trim(struct span s);

/* Writes a code point as UTF-8, and returns the number of bytes (at most 4). */
size_t encoding_put_utf8(uint32_t c, uint8_t *out);
void encoding_add_utf8(uint32_t c, struct buf *out);

/* Appends a text in UTF-16, with its mark or without, as UTF-8. Half a surrogate pair becomes U+FFFD. */
void encoding_narrow(struct span utf16, struct buf *out);

/* Appends a text, with U+FFFD for each byte that is not part of a UTF-8 character. */
void encoding_repair(struct span text, struct buf *out);
