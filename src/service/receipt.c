#include "service/receipt.h"

#include "base/limits.h"
#include "base/number.h"

#include <string.h>

uint32_t receipt_take_generation(struct span *text, unsigned fields) {
    size_t at = 0;
    while (at < text->n && fields > 0)
        fields -= text->p[at++] == '-';
    uint64_t generation;
    if (fields > 0 || !number_parse(span_of(text->p + at, text->n - at), UINT32_MAX, &generation) ||
        generation == 0)
        return 0;
    text->n = at - 1;
    return (uint32_t)generation;
}

void receipt_add_generation(uint32_t generation, struct buf *out) {
    if (generation == 0)
        return;
    buf_add_byte(out, '-');
    buf_add_u64(out, generation);
}

uint32_t receipt_read(struct span text, uint64_t id, uint32_t *ret_generation) {
    uint32_t generation = receipt_take_generation(&text, 2);
    const uint8_t *dash = text.n > 0 ? memchr(text.p, '-', text.n) : NULL;
    if (dash == NULL)
        return RECEIPT_NONE;
    size_t n = (size_t)(dash - text.p);
    uint64_t named, lease;
    if (!number_parse(span_of(text.p, n), LIMIT_ID, &named) || named != id)
        return RECEIPT_NONE;
    if (!number_parse(span_of(dash + 1, text.n - n - 1), LIMIT_DELIVERIES, &lease) || lease == 0)
        return RECEIPT_NONE;
    *ret_generation = generation;
    return (uint32_t)lease;
}

bool receipt_read_any(struct span text, uint64_t *ret_id, uint32_t *ret_lease,
                      uint32_t *ret_generation) {
    uint64_t fields[5];
    size_t n = 0;
    for (size_t begin = 0, end = 0; end <= text.n && text.n > 0; end++) {
        if (end < text.n && text.p[end] != '-')
            continue;
        if (n == 5 || !number_parse(span_of(text.p + begin, end - begin), INT64_MAX, &fields[n++]))
            return false;
        begin = end + 1;
    }
    uint64_t generation = n % 2 ? fields[n - 1] : 0;
    if (n < 2 || fields[0] > LIMIT_ID || fields[1] > LIMIT_DELIVERIES || generation > UINT32_MAX)
        return false;
    *ret_id = fields[0];
    *ret_lease = (uint32_t)fields[1];
    *ret_generation = (uint32_t)generation;
    return true;
}

void receipt_write(uint64_t id, uint32_t lease, uint32_t generation, struct buf *out) {
    buf_add_u64(out, id);
    buf_add_byte(out, '-');
    buf_add_u64(out, lease);
    receipt_add_generation(generation, out);
}
