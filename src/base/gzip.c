#include "base/gzip.h"

#define ZLIB_CONST
#include <zlib.h>

enum { GZIP_WINDOW_BITS = 32 + MAX_WBITS, STEP_BYTES = 16 * 1024 };

enum err gzip_inflate(struct span in, size_t bytes_max, struct buf *out) {
    z_stream z = {.next_in = in.p, .avail_in = (uInt)in.n};
    if (inflateInit2(&z, GZIP_WINDOW_BITS) != Z_OK)
        return ERR_MEMORY_FULL;
    int result = Z_OK;
    while (result == Z_OK && out->n <= bytes_max) {
        z.next_out = buf_reserve(out, STEP_BYTES);
        z.avail_out = STEP_BYTES;
        result = inflate(&z, Z_NO_FLUSH);
        out->n += STEP_BYTES - z.avail_out;
        if (result == Z_STREAM_END && z.avail_in > 0) /* another member follows */
            result = inflateReset(&z);
    }
    inflateEnd(&z);
    return out->n > bytes_max ? ERR_TOO_LARGE : result == Z_STREAM_END ? OK : ERR_INVALID;
}

enum err gzip_deflate(struct span in, bool is_gzip, struct buf *out) {
    z_stream z = {.next_in = in.p, .avail_in = (uInt)in.n};
    if (deflateInit2(&z, Z_DEFAULT_COMPRESSION, Z_DEFLATED, MAX_WBITS + (is_gzip ? 16 : 0),
                     MAX_MEM_LEVEL, Z_DEFAULT_STRATEGY) != Z_OK)
        return ERR_MEMORY_FULL;
    z.avail_out = (uInt)deflateBound(&z, in.n);
    z.next_out = buf_reserve(out, z.avail_out);
    int result = deflate(&z, Z_FINISH);
    out->n += z.total_out;
    deflateEnd(&z);
    return result == Z_STREAM_END ? OK : ERR_TOO_LARGE;
}
