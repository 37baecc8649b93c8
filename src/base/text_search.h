/* Substring search that ignores case, in linear time. Any thread. */
#pragma once

#include "base/bytes.h"

/* The first occurrence of `needle`, ignoring ASCII case, or NULL. An empty needle never occurs. */
const uint8_t *text_find(struct span text, struct span needle);

/* Appends the text with Unicode case folding and canonical decomposition applied. Bytes that are not
 * UTF-8 are copied. */
void text_fold(struct span text, struct buf *out);

bool text_is_ascii(struct span text);

/* True if the text contains `needle`, a result of text_fold. `scratch` may receive the folded text. */
bool text_contains(struct span text, struct span needle, struct buf *scratch);

/* Replaces `out` with the text after one level of JSON escapes is decoded. The text need not be JSON, and
 * must not point into `out`. False, with `out` undefined, if it has no such escape. */
bool text_unescape(struct span text, struct buf *out);
