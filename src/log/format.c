#include "log/format.h"

#include "base/hash.h"
#include "base/le.h"
#include "log/log.h"
#include "log/record.h"

#include <assert.h>

static const uint8_t segment_magic[8] = {'N', 'I', 'X', 'I', 'E', 'L', 'O', 'G'};

void segment_header_put(uint8_t *p, uint64_t number, uint64_t segment_bytes) {
    memset(p, 0, SEGMENT_HEADER_BYTES);
    memcpy(p, segment_magic, sizeof segment_magic);
    le_put32(p + 8, LOG_FORMAT_VERSION);
    le_put64(p + 16, number);
    le_put64(p + 24, segment_bytes);
    le_put64(p + 32, SEGMENT_KNOWS_NEXT);
    le_put64(p + 56, hash64(span_of(p, 56), 0));
}

bool segment_header_sum_holds(const uint8_t *p) {
    return le_get64(p + 56) == hash64(span_of(p, 56), 0);
}

enum err segment_header_get_any(const uint8_t *p, uint32_t *ret_version, uint64_t *ret_number,
                                uint64_t *ret_segment_bytes) {
    if (memcmp(p, segment_magic, sizeof segment_magic) != 0 || !segment_header_sum_holds(p))
        return ERR_CORRUPT;
    *ret_version = le_get32(p + 8);
    *ret_number = le_get64(p + 16);
    *ret_segment_bytes = le_get64(p + 24);
    return OK;
}

enum err segment_header_get(const uint8_t *p, uint64_t *ret_number, uint64_t *ret_segment_bytes) {
    uint32_t version;
    if (memcmp(p, segment_magic, sizeof segment_magic) == 0 && le_get32(p + 8) > LOG_FORMAT_VERSION)
        return ERR_VERSION;
    return segment_header_get_any(p, &version, ret_number, ret_segment_bytes);
}

uint64_t segment_header_flags(const uint8_t *p) {
    return le_get64(p + 32);
}

void frame_header_put(uint8_t *p, const struct frame_header *h) {
    le_put32(p, h->kind);
    le_put32(p + 4, h->body_bytes);
    le_put64(p + 8, h->position);
    le_put64(p + 16, h->durable);
    le_put64(p + 24, h->sum);
}

struct frame_header frame_header_get(const uint8_t *p) {
    return (struct frame_header){
        .kind = le_get32(p),
        .body_bytes = le_get32(p + 4),
        .position = le_get64(p + 8),
        .durable = le_get64(p + 16),
        .sum = le_get64(p + 24),
    };
}

bool frame_header_plausible(const struct frame_header *h, uint64_t position, uint64_t room) {
    if (h->position != position || h->durable > position)
        return false;
    if (h->kind == FRAME_DATA)
        return h->body_bytes > 0 && h->body_bytes % 8 == 0 &&
               (uint64_t)h->body_bytes + FRAME_HEADER_BYTES <= room;
    return (h->kind == FRAME_END || h->kind == FRAME_MARK) && h->body_bytes == 0;
}

static bool is_like_frame_kind(const uint8_t *p) {
    return le_get16(p) == (uint16_t)FRAME_DATA; /* all kinds begin with "NX" */
}

/* A loop of constant length without branches, which compilers vectorize. */
#define FILTER_BYTES ((size_t)256)
static bool may_have_frame_kind(const uint8_t *p) {
    uint16_t found = 0;
#pragma GCC unroll 16
    for (size_t at = 0; at < FILTER_BYTES; at += 2)
        found |= is_like_frame_kind(p + at) ? UINT16_MAX : 0;
    return found != 0;
}

bool has_later_frame_header(struct span bytes, uint64_t position, uint64_t segment_bytes) {
    for (size_t block = 0; block < bytes.n; block += FILTER_BYTES) {
        if (bytes.n - block >= FILTER_BYTES && !may_have_frame_kind(bytes.p + block))
            continue;
        for (size_t at = block; at < block + FILTER_BYTES && at + 16 <= bytes.n; at += 8) {
            uint64_t stated = le_get64(bytes.p + at + 8), actual = position + at;
            if (is_like_frame_kind(bytes.p + at) && stated > actual &&
                (stated - actual) % segment_bytes == 0)
                return true;
        }
    }
    return false;
}

void record_header_put(uint8_t *p, const struct record_header *h) {
    memset(p, 0, RECORD_HEADER_BYTES);
    le_put32(p, h->meta_bytes);
    le_put32(p + 4, h->data_bytes);
    p[8] = h->type;
    le_put64(p + 16, h->meta_sum);
    le_put64(p + 24, h->data_sum);
}

struct record_header record_header_get(const uint8_t *p) {
    return (struct record_header){
        .meta_bytes = le_get32(p),
        .data_bytes = le_get32(p + 4),
        .type = p[8],
        .meta_sum = le_get64(p + 16),
        .data_sum = le_get64(p + 24),
    };
}

struct log_record record_view(const uint8_t *p, uint64_t position) {
    const struct record_header h = record_header_get(p);
    const uint8_t *meta = p + RECORD_HEADER_BYTES;
    return (struct log_record){
        .position = position,
        .type = h.type,
        .meta = span_of(meta, h.meta_bytes),
        .data = span_of(meta + h.meta_bytes, h.data_bytes),
        .bytes = align8(RECORD_HEADER_BYTES + (size_t)h.meta_bytes + h.data_bytes),
    };
}

uint64_t frame_sum_begin(const uint8_t *frame_header) {
    return hash64(span_of(frame_header, 24), 0);
}

uint64_t frame_sum_add(uint64_t sum, const uint8_t *record_header) {
    return hash64(span_of(record_header, RECORD_HEADER_BYTES), sum);
}

size_t frame_seal(uint8_t *p, uint64_t durable) {
    le_put64(p + 16, durable);
    size_t end = FRAME_HEADER_BYTES + le_get32(p + 4);
    uint64_t sum = frame_sum_begin(p);
    for (size_t at = FRAME_HEADER_BYTES; at < end;) {
        uint8_t *r = p + at;
        struct record_header h = record_header_get(r);
        const uint8_t *meta = r + RECORD_HEADER_BYTES;
        le_put64(r + 16, hash64(span_of(meta, h.meta_bytes), h.type));
        le_put64(r + 24, hash64(span_of(meta + h.meta_bytes, h.data_bytes), h.type));
        sum = frame_sum_add(sum, r);
        at += align8(RECORD_HEADER_BYTES + (size_t)h.meta_bytes + h.data_bytes);
        assert(at <= end);
    }
    le_put64(p + 24, sum);
    return end;
}

bool record_sums_hold(const struct record_header *h, struct span meta, struct span data) {
    return hash64(meta, h->type) == h->meta_sum && hash64(data, h->type) == h->data_sum;
}

static bool is_zero(const uint8_t *p, size_t n) {
    for (size_t i = 0; i < n; i++)
        if (p[i] != 0)
            return false;
    return true;
}

bool record_data_is_intact(const uint8_t *p) {
    const struct record_header h = record_header_get(p);
    const uint8_t *data = p + RECORD_HEADER_BYTES + h.meta_bytes;
    size_t used = RECORD_HEADER_BYTES + (size_t)h.meta_bytes + h.data_bytes;
    return hash64(span_of(data, h.data_bytes), h.type) == h.data_sum &&
           is_zero(p + used, align8(used) - used);
}

static bool verify_frame(const uint8_t *frame, const struct frame_header *h, bool needs_all_data) {
    size_t end = FRAME_HEADER_BYTES + (size_t)h->body_bytes;
    uint64_t sum = frame_sum_begin(frame);
    for (size_t at = FRAME_HEADER_BYTES; at < end;) {
        if (end - at < RECORD_HEADER_BYTES)
            return false;
        const uint8_t *r = frame + at;
        struct record_header rh = record_header_get(r);
        size_t used = RECORD_HEADER_BYTES + (size_t)rh.meta_bytes + rh.data_bytes;
        if (align8(used) > end - at ||
            hash64(span_of(r + RECORD_HEADER_BYTES, rh.meta_bytes), rh.type) != rh.meta_sum)
            return false;
        if ((needs_all_data || !record_data_is_optional(rh.type)) && !record_data_is_intact(r))
            return false;
        sum = frame_sum_add(sum, r);
        at += align8(used);
    }
    return sum == h->sum;
}

bool frame_is_usable(const uint8_t *frame, const struct frame_header *h) {
    return verify_frame(frame, h, false);
}

bool frame_body_valid(const uint8_t *frame, const struct frame_header *h) {
    return verify_frame(frame, h, true);
}
