/* The gzip and zlib formats. Any thread. */
#pragma once

#include "base/bytes.h"

/* Appends the content. ERR_TOO_LARGE if `out` would exceed `bytes_max`; ERR_INVALID if the input is damaged or incomplete. */
enum err gzip_inflate(struct span in, size_t bytes_max, struct buf *out) MUST_CHECK;
/* Appends the input in the gzip format, or else in zlib's. */
enum err gzip_deflate(struct span in, bool is_gzip, struct buf *out) MUST_CHECK;
