/* gRPC's framing, gzip and header values. The messages must not depend on how the input is split. */
#include "base/gzip.h"
#include "protocols/grpc/wire.h"

#include <assert.h>

enum { MESSAGE_MAX = 300, INFLATED_MAX = 100000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Appends each message and the final result to `log`. */
static void deframe(struct span input, size_t piece_bytes, struct buf *log) {
    struct deframer d = {0};
    deframer_reset(&d);
    enum deframed result = DEFRAMED_MORE;
    while (input.n > 0 && (result == DEFRAMED_MORE || result == DEFRAMED_MESSAGE)) {
        size_t n = input.n < piece_bytes ? input.n : piece_bytes;
        struct span piece = span_of(input.p, n), message;
        result = deframer_next(&d, &piece, MESSAGE_MAX, &message);
        assert(result != DEFRAMED_MORE || piece.n == 0);
        input = span_of(piece.p, input.n - (n - piece.n));
        if (result == DEFRAMED_MESSAGE) {
            assert(message.n <= MESSAGE_MAX);
            buf_printf(log, "%d %zu:", deframer_is_compressed(&d), message.n);
            buf_add_span(log, message);
            deframer_reset(&d);
        }
    }
    buf_add_byte(log, (uint8_t)result);
    deframer_reset(&d);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct span input = span_of(data, size);
    struct buf a = {.max = SIZE_MAX}, b = {.max = SIZE_MAX};
    deframe(input, SIZE_MAX, &a);
    deframe(input, 1 + size % 7, &b);
    assert(span_equal(buf_span(&a), buf_span(&b)));

    int64_t ms;
    assert(!grpc_timeout_parse(input, &ms) || ms >= 0);

    buf_clear(&a);
    grpc_message_encode(input, &a);
    for (size_t i = 0; i < a.n; i++)
        assert(a.p[i] <= '~' && a.p[i] >= (i == 0 || i + 1 == a.n ? '!' : ' '));

    buf_clear(&b);
    assert(gzip_inflate(input, INFLATED_MAX, &b) != OK || b.n <= INFLATED_MAX);
    buf_release(&a);
    buf_release(&b);
    return 0;
}
