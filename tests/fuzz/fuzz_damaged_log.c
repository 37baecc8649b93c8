/* Arbitrary bytes as the frames of a segment, for the two readers that get unverified logs: that of
 * backups, whose result must not depend on how the bytes are split, and that of salvage. */
#include "backup/stream.h"
#include "log/damaged_segment.h"
#include "log/format.h"
#include "log/frame_stream.h"
#include "log/scrub.h"

#include <assert.h>

#define SEGMENT LOG_SEGMENT_BYTES_MIN
#define INPUT_BYTES_MAX 2048

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static enum err count_record(void *ctx, const struct log_record *r) {
    const struct record_header h = record_header_get(r->meta.p - RECORD_HEADER_BYTES);
    assert(record_sums_hold(&h, r->meta, r->data));
    ++*(uint64_t *)ctx;
    return OK;
}

static void check_damage(void *ctx, const struct damage *d) {
    (void)ctx;
    assert(d->bytes > 0 && d->position >= SEGMENT && d->position + d->bytes <= 2 * SEGMENT);
}

static uint64_t count_streamed(const uint8_t *p, size_t n, size_t piece) {
    uint64_t records = 0;
    const struct log_reader reader = {&records, count_record};
    struct frame_stream s;
    frame_stream_init(&s, SEGMENT, 1, &reader);
    for (size_t at = 0; at < n; at += piece)
        if (frame_stream_add(&s, span_of(p + at, piece < n - at ? piece : n - at)) != OK)
            break;
    frame_stream_release(&s);
    return records;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    uint8_t segment[SEGMENT_HEADER_BYTES + INPUT_BYTES_MAX] = {0};
    if (size == 0 || size > INPUT_BYTES_MAX)
        return 0;
    segment_header_put(segment, 1, SEGMENT);
    memcpy(segment + SEGMENT_HEADER_BYTES, data + 1, size - 1);
    const struct span frames = span_of(segment + SEGMENT_HEADER_BYTES, INPUT_BYTES_MAX);
    assert(scrub_measure(frames, SEGMENT + SEGMENT_HEADER_BYTES, frames.n, SEGMENT) <= frames.n);
    struct tar_entry entry;
    assert(!tar_header_parse(frames.p, &entry) || strlen(entry.name) < sizeof entry.name);
    uint64_t streamed = count_streamed(segment, sizeof segment, sizeof segment), salvaged = 0;
    uint64_t in_pieces = count_streamed(segment, sizeof segment, 1U + data[0]);
    struct buf corrections;
    buf_init(&corrections, SIZE_MAX);
    const struct damage_reader reader = {&salvaged, count_record, check_damage};
    struct damaged_segment s = {.p = segment,
                                .n = sizeof segment,
                                .position = SEGMENT,
                                .reader = &reader,
                                .corrections = &corrections};
    enum err e = damaged_segment_scan(&s);
    assert(e == OK && in_pieces == streamed && salvaged >= streamed);
    buf_release(&corrections);
    return 0;
}
