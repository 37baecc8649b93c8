/* The inverse of content_open. Pure; any thread. */
#pragma once

#include "model/content/content.h"

/* Appends the payload with the text of layer i replaced, in the same wrappers. ERR_TOO_LARGE if it exceeds
 * out->max; ERR_INVALID if an envelope cannot hold the text or has its member twice. */
enum err content_rewrap(const struct layers *c, size_t i, struct span text,
                        struct buf *out) MUST_CHECK;
