#include "protocols/sqs/handle.h"

#include "base/hash.h"
#include "base/limits.h"
#include "base/number.h"
#include "service/receipt.h"

void handle_write(const struct handle *h, struct buf *out) {
    buf_add_u64(out, h->id);
    buf_add_byte(out, '-');
    buf_add_u64(out, h->lease);
    buf_add_byte(out, '-');
    buf_add_i64(out, h->received_at);
    buf_add_byte(out, '-');
    buf_add_u64(out, h->queue);
    receipt_add_origin(h->origin, out);
}

bool handle_read(struct span text, struct handle *ret) {
    static const uint64_t most[4] = {LIMIT_ID, LIMIT_DELIVERIES, INT64_MAX, UINT32_MAX};
    uint64_t n[4];
    const struct lease_origin origin = receipt_take_origin(&text, 4);
    for (int i = 0; i < 4; i++) {
        const uint8_t *dash = i < 3 && text.n > 0 ? memchr(text.p, '-', text.n) : NULL;
        if (i < 3 && dash == NULL)
            return false;
        size_t bytes = i < 3 ? (size_t)(dash - text.p) : text.n;
        if (!number_parse(span_of(text.p, bytes), most[i], &n[i]))
            return false;
        if (i < 3)
            text = span_of(dash + 1, text.n - bytes - 1);
    }
    *ret = (struct handle){n[0], (uint32_t)n[1], (int64_t)n[2], (uint32_t)n[3], origin};
    return n[0] > 0 && n[1] > 0;
}

uint32_t handle_of_queue(struct span name) {
    return (uint32_t)hash64(name, 0);
}

void uuid_write(unsigned version, uint64_t high, uint64_t low, char ret[static UUID_TEXT]) {
    high = (high & ~UINT64_C(0xf000)) | (uint64_t)version << 12;
    low = (low & UINT64_MAX >> 4) | UINT64_C(8) << 60;
    number_put_hex(high >> 32, 8, ret);
    number_put_hex(high >> 16, 4, ret + 9);
    number_put_hex(high, 4, ret + 14);
    number_put_hex(low >> 48, 4, ret + 19);
    number_put_hex(low, 12, ret + 24);
    ret[8] = ret[13] = ret[18] = ret[23] = '-';
    ret[36] = '\0';
}

void message_id_write(int64_t created_at, uint64_t id, char ret[static UUID_TEXT]) {
    uuid_write(7, (uint64_t)created_at << 16, id, ret);
}
