#include "api/dead_letters/export_cursor.h"

#include "base/json.h"
#include "base/le.h"

#include <string.h>

void export_cursor_put(uint8_t bytes[static EXPORT_CURSOR_BYTES], const struct export_cursor *c) {
    le_put64(bytes, (uint64_t)c->started_at);
    le_put64(bytes + 8, c->fence);
    le_put64(bytes + 16, (uint64_t)c->after_died_at);
    le_put64(bytes + 24, c->after_seq);
    le_put64(bytes + 32, c->count);
    le_put64(bytes + 40, c->seq_max);
    le_put64(bytes + 48, c->damaged);
    memcpy(bytes + 56, &c->sum, sizeof c->sum);
}

bool export_cursor_parse(struct span text, struct export_cursor *ret) {
    struct buf bytes;
    buf_init(&bytes, SIZE_MAX);
    bool is_valid = base64_decode(text, &bytes) == OK && bytes.n == EXPORT_CURSOR_BYTES &&
                    le_get64(bytes.p) <= (uint64_t)LIMIT_TIME_MS;
    if (is_valid) {
        ret->started_at = (int64_t)le_get64(bytes.p);
        ret->fence = le_get64(bytes.p + 8);
        ret->after_died_at = (int64_t)le_get64(bytes.p + 16);
        ret->after_seq = le_get64(bytes.p + 24);
        ret->count = le_get64(bytes.p + 32);
        ret->seq_max = le_get64(bytes.p + 40);
        ret->damaged = le_get64(bytes.p + 48);
        memcpy(&ret->sum, bytes.p + 56, sizeof ret->sum);
    }
    buf_release(&bytes);
    return is_valid;
}
