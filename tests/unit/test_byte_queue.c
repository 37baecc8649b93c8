#include "base/byte_queue.h"

#include "base/rng.h"
#include "check.h"

static void keeps_the_order_of_bytes(void) {
    struct byte_queue q;
    struct rng rng;
    size_t added = 0, taken = 0;
    byte_queue_init(&q, SIZE_MAX);
    rng_seed(&rng, 1);
    for (int step = 0; step < 20000; step++) {
        size_t n = 1 + rng_below(&rng, 200);
        if (rng_below(&rng, 5) < 2) {
            while (n-- > 0)
                buf_add_byte(&q.back, (uint8_t)(added++ % 251));
        } else {
            struct span piece = byte_queue_take(&q, n);
            CHECK(piece.n <= n && (piece.n > 0) == (added > taken));
            for (size_t i = 0; i < piece.n; i++, taken++)
                CHECK(piece.p[i] == taken % 251);
        }
        byte_queue_trim(&q, rng_below(&rng, 2000));
        CHECK(byte_queue_size(&q) == added - taken);
    }
    while (byte_queue_take(&q, SIZE_MAX).n > 0)
        continue;
    byte_queue_trim(&q, 0);
    CHECK(q.front.cap == 0 && q.back.cap == 0);
}

int main(void) {
    RUN(keeps_the_order_of_bytes);
    return check_done();
}
