#include "service/receipt.h"

#include "base/limits.h"
#include "base/number.h"

#include <string.h>

static uint32_t take_log_tag(struct span *text) {
    const uint8_t *dot = text->n > 0 ? memchr(text->p, '.', text->n) : NULL;
    if (dot == NULL)
        return 0;
    const size_t at = (size_t)(dot - text->p);
    uint64_t tag;
    if (!number_parse(span_of(dot + 1, text->n - at - 1), LOG_TAG_MAX, &tag) || tag == 0)
        return 0;
    text->n = at;
    return (uint32_t)tag;
}

static uint32_t take_generation(struct span *text, unsigned fields) {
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

struct lease_origin receipt_take_origin(struct span *text, unsigned fields) {
    const uint32_t log_tag = take_log_tag(text);
    return (struct lease_origin){log_tag, take_generation(text, fields)};
}

void receipt_add_origin(struct lease_origin origin, struct buf *out) {
    if (origin.generation != 0) {
        buf_add_byte(out, '-');
        buf_add_u64(out, origin.generation);
    }
    if (origin.log_tag != 0) {
        buf_add_byte(out, '.');
        buf_add_u64(out, origin.log_tag);
    }
}

uint32_t receipt_read(struct span text, uint64_t id, struct lease_origin *ret_origin) {
    const struct lease_origin origin = receipt_take_origin(&text, 2);
    const uint8_t *dash = text.n > 0 ? memchr(text.p, '-', text.n) : NULL;
    if (dash == NULL)
        return RECEIPT_NONE;
    size_t n = (size_t)(dash - text.p);
    uint64_t named, lease;
    if (!number_parse(span_of(text.p, n), LIMIT_ID, &named) || named != id)
        return RECEIPT_NONE;
    if (!number_parse(span_of(dash + 1, text.n - n - 1), LIMIT_DELIVERIES, &lease) || lease == 0)
        return RECEIPT_NONE;
    *ret_origin = origin;
    return (uint32_t)lease;
}

bool receipt_read_any(struct span text, uint64_t *ret_id, uint32_t *ret_lease,
                      struct lease_origin *ret_origin) {
    const uint32_t log_tag = take_log_tag(&text);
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
    *ret_origin = (struct lease_origin){log_tag, (uint32_t)generation};
    return true;
}

void receipt_write(uint64_t id, uint32_t lease, struct lease_origin origin, struct buf *out) {
    buf_add_u64(out, id);
    buf_add_byte(out, '-');
    buf_add_u64(out, lease);
    receipt_add_origin(origin, out);
}
