#include "protocols/grpc/wire.h"

#include "base/be.h"

enum { TIMEOUT_DIGITS_MAX = 9 }; /* the protocol says 8, but some clients round up to 100000000 */

void deframer_reset(struct deframer *d) {
    d->prefix_bytes = d->length = 0;
    buf_release(&d->partial);
    buf_init(&d->partial, SIZE_MAX);
}

static struct span take(struct span *input, size_t bytes_max) {
    struct span piece = span_of(input->p, input->n < bytes_max ? input->n : bytes_max);
    *input = span_of(input->p + piece.n, input->n - piece.n);
    return piece;
}

enum deframed deframer_next(struct deframer *d, struct span *input, size_t bytes_max,
                            struct span *ret_message) {
    if (d->prefix_bytes < GRPC_PREFIX_BYTES) {
        struct span piece = take(input, GRPC_PREFIX_BYTES - d->prefix_bytes);
        memcpy(d->prefix + d->prefix_bytes, piece.p, piece.n);
        d->prefix_bytes += piece.n;
        if (d->prefix_bytes < GRPC_PREFIX_BYTES)
            return DEFRAMED_MORE;
        d->length = be_get32(d->prefix + 1);
        if (d->prefix[0] > 1)
            return DEFRAMED_INVALID;
        if (d->length > bytes_max)
            return DEFRAMED_TOO_LARGE;
    }
    struct span piece = take(input, d->length - d->partial.n);
    if (piece.n < d->length) {
        d->partial.max = d->length;
        buf_add_span(&d->partial, piece);
        piece = buf_span(&d->partial);
    }
    if (piece.n < d->length)
        return DEFRAMED_MORE;
    *ret_message = piece;
    return DEFRAMED_MESSAGE;
}

bool grpc_timeout_parse(struct span text, int64_t *ret_ms) {
    static const struct {
        uint8_t letter;
        int64_t ms, divisor;
    } units[] = {{'H', 3600000, 1}, {'M', 60000, 1}, {'S', 1000, 1},
                 {'m', 1, 1},       {'u', 1, 1000},  {'n', 1, 1000000}};
    if (text.n < 2 || text.n > TIMEOUT_DIGITS_MAX + 1)
        return false;
    int64_t value = 0;
    for (size_t i = 0; i + 1 < text.n; i++) {
        if (text.p[i] < '0' || text.p[i] > '9')
            return false;
        value = value * 10 + (text.p[i] - '0');
    }
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (units[i].letter == text.p[text.n - 1]) {
            *ret_ms = (value * units[i].ms + units[i].divisor - 1) / units[i].divisor;
            return true;
        }
    }
    return false;
}

void grpc_message_encode(struct span text, struct buf *out) {
    for (size_t i = 0; i < text.n; i++) {
        uint8_t c = text.p[i];
        /* HTTP/2 forbids a space at either end of a value. */
        bool is_edge_space = c == ' ' && (i == 0 || i + 1 == text.n);
        if (c < ' ' || c > '~' || c == '%' || is_edge_space)
            buf_printf(out, "%%%02X", c);
        else
            buf_add_byte(out, c);
    }
}
