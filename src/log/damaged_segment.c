#include "log/damaged_segment.h"

#include "base/hash.h"
#include "base/le.h"
#include "log/format.h"
#include "log/record.h"

/* Finding a flipped bit takes time quadratic in the size: about 0.2 s for this many bytes. */
#define CORRECTED_DATA_BYTES_MAX (16 * 1024)

static void report(const struct damaged_segment *s, enum damage_kind kind, size_t at, size_t bytes,
                   const struct log_record *record) {
    s->reader->damage(s->reader->ctx, &(struct damage){kind, s->position + at, bytes, record});
}

/* -- recognizing frames and records ---------------------------------------------------------- */

static bool is_frame_start(const struct damaged_segment *s, size_t at) {
    if (at + FRAME_HEADER_BYTES > s->n)
        return false;
    const struct frame_header h = frame_header_get(s->p + at);
    return frame_header_plausible(&h, s->position + at, s->n - at);
}

static bool is_intact_frame(const struct damaged_segment *s, size_t at) {
    const struct frame_header h = frame_header_get(s->p + at);
    return is_frame_start(s, at) && frame_body_valid(s->p + at, &h);
}

static bool is_intact_empty_frame(const struct damaged_segment *s, size_t at) {
    return frame_header_get(s->p + at).body_bytes == 0 && is_intact_frame(s, at);
}

/* The size stated by the record header at `at`; 0 if no record can have that header. */
static size_t record_bytes(const struct damaged_segment *s, size_t at) {
    if (at + RECORD_HEADER_BYTES > s->n)
        return 0;
    const struct record_header h = record_header_get(s->p + at);
    size_t bytes = log_record_bytes(h.meta_bytes, h.data_bytes);
    return h.type != 0 && h.meta_bytes <= RECORD_GONE_META_MAX && bytes <= s->n - at ? bytes : 0;
}

static bool has_intact_meta(const struct damaged_segment *s, size_t at) {
    if (record_bytes(s, at) == 0)
        return false;
    const struct log_record r = record_view(s->p + at, 0);
    return hash64(r.meta, r.type) == record_header_get(s->p + at).meta_sum;
}

static bool is_intact_record(const struct damaged_segment *s, size_t at) {
    if (!has_intact_meta(s, at))
        return false;
    const struct log_record r = record_view(s->p + at, 0);
    return hash64(r.data, r.type) == record_header_get(s->p + at).data_sum;
}

/* -- correcting one bit ---------------------------------------------------------------------- */

/* Tries every bit of the `bytes` at `at`, and keeps the flip that satisfies the 64-bit checksums. */
static bool correct_bit(struct damaged_segment *s, size_t at, size_t bytes,
                        bool (*is_intact)(const struct damaged_segment *s, size_t at)) {
    for (size_t bit = at * 8; bit < (at + bytes) * 8; bit++) {
        uint8_t mask = (uint8_t)(1U << bit % 8);
        s->p[bit / 8] ^= mask;
        if (is_intact(s, at)) {
            uint64_t correction = s->position * 8 + bit;
            buf_add(s->corrections, &correction, sizeof correction);
            return true;
        }
        s->p[bit / 8] ^= mask;
    }
    return false;
}

static bool correct_record(struct damaged_segment *s, size_t at) {
    if (at + RECORD_HEADER_BYTES > s->n)
        return false;
    const struct record_header h = record_header_get(s->p + at);
    size_t suspect = RECORD_HEADER_BYTES;
    if (!has_intact_meta(s, at))
        suspect += record_bytes(s, at) > 0 ? h.meta_bytes : 0;
    else if (h.data_bytes <= CORRECTED_DATA_BYTES_MAX)
        suspect = record_bytes(s, at);
    return correct_bit(s, at, suspect, is_intact_record);
}

/* -- resuming after damage ------------------------------------------------------------------- */

static size_t find_frame(const struct damaged_segment *s, size_t at) {
    while (at < s->used && !is_frame_start(s, at))
        at += LOG_RECORD_ALIGN;
    return at;
}

/* A frame header from an earlier use of the file. */
static bool is_old_frame_start(const struct damaged_segment *s, size_t at) {
    const struct frame_header h = frame_header_get(s->p + at);
    return h.position < s->position && h.position % s->n == at &&
           frame_header_plausible(&h, h.position, s->n - at);
}

/* The size of an intact or old frame at `at` that belongs to another position, or 0. */
static size_t foreign_frame_bytes(const struct damaged_segment *s, size_t at, size_t end) {
    if (at + FRAME_HEADER_BYTES > end)
        return 0;
    const struct frame_header h = frame_header_get(s->p + at);
    bool is_frame =
        is_old_frame_start(s, at) ||
        (frame_header_plausible(&h, h.position, end - at) && frame_body_valid(s->p + at, &h));
    return is_frame ? FRAME_HEADER_BYTES + (size_t)h.body_bytes : 0;
}

/* A payload or a misdirected write may contain a piece of a log. Its frames are skipped, together
 * with the records that lead up to them. */
static size_t find_record(const struct damaged_segment *s, size_t at, size_t end) {
    while (at < end) {
        size_t next = at;
        while (next < end && has_intact_meta(s, next))
            next += record_bytes(s, next);
        size_t foreign = foreign_frame_bytes(s, next, end);
        if (next > at && foreign == 0)
            return at;
        at = next + (foreign > 0 ? foreign : LOG_RECORD_ALIGN);
    }
    return end;
}

/* Reports the damage that starts with the record at `at`, and returns its end. */
static size_t skip_damage(const struct damaged_segment *s, size_t at, size_t end) {
    size_t bytes = record_bytes(s, at);
    bool is_delimited =
        bytes > 0 && at + bytes <= end && (at + bytes == end || has_intact_meta(s, at + bytes));
    size_t next = is_delimited ? at + bytes : find_record(s, at + LOG_RECORD_ALIGN, end);
    if (has_intact_meta(s, at) && (at + bytes <= next || next >= s->used)) {
        struct log_record r = record_view(s->p + at, s->position + at);
        r.data.p = NULL;
        report(s, DAMAGE_DATA, at, bytes, &r);
        at += bytes;
    }
    if (at >= next)
        return at;
    report(s, DAMAGE_RANGE, at, next - at, NULL);
    return next;
}

static enum err read_record(struct damaged_segment *s) {
    const struct log_record r = record_view(s->p + s->end, s->position + s->end);
    s->end += r.bytes;
    return s->reader->record(s->reader->ctx, &r);
}

/* Reads up to the next frame header, which may be several frames away. */
static enum err read_damaged_frame(struct damaged_segment *s) {
    size_t start = s->end, end = find_frame(s, start + FRAME_HEADER_BYTES);
    size_t stated_end = start + FRAME_HEADER_BYTES + frame_header_get(s->p + start).body_bytes;
    if (end >= s->used && stated_end > end && is_frame_start(s, start))
        end = stated_end; /* the rest of the frame was zeroed */
    bool is_header_only = true;
    enum err e = OK;
    s->last_kind = 0;
    /* After a torn or lost write, intact records may be from an earlier use of the file. */
    if (start >= s->unsynced || is_old_frame_start(s, start)) {
        report(s, DAMAGE_RANGE, start, end - start, NULL);
        s->end = end;
        return OK;
    }
    s->end += FRAME_HEADER_BYTES;
    while (e == OK && s->end < end) {
        if (is_intact_record(s, s->end)) {
            e = read_record(s);
            continue;
        }
        is_header_only = false;
        if (correct_record(s, s->end))
            report(s, DAMAGE_CORRECTED, s->end, record_bytes(s, s->end), NULL);
        else
            s->end = skip_damage(s, s->end, end);
    }
    if (is_header_only)
        report(s, DAMAGE_HEADER, start, FRAME_HEADER_BYTES, NULL);
    return e;
}

static enum err read_frame(struct damaged_segment *s) {
    const struct frame_header h = frame_header_get(s->p + s->end);
    s->last_kind = h.kind;
    s->end += FRAME_HEADER_BYTES;
    enum err e = OK;
    for (size_t end = s->end + h.body_bytes; e == OK && s->end < end;)
        e = read_record(s);
    return e;
}

/* The data ends with the last byte that is not zero or, in a reused file, with the last frame. */
static void find_extent(struct damaged_segment *s) {
    s->used = s->unsynced = s->n;
    if (le_get64(s->p + segment_marker_offset(s->n)) != SEGMENT_REUSED) {
        while (s->used > 0 && s->p[s->used - 1] == 0)
            s->used--;
        return;
    }
    size_t at = segment_marker_offset(s->n);
    while (at > 0 && !is_frame_start(s, at))
        at -= LOG_RECORD_ALIGN;
    const struct frame_header last = frame_header_get(s->p + at);
    s->used = at > 0 ? at + FRAME_HEADER_BYTES + last.body_bytes : 0;
    s->unsynced = last.durable > s->position ? (size_t)(last.durable - s->position) : 0;
}

enum err damaged_segment_scan(struct damaged_segment *s) {
    find_extent(s);
    s->end = SEGMENT_HEADER_BYTES;
    s->last_kind = 0;
    enum err e = OK;
    while (e == OK && s->last_kind != FRAME_END && s->end < s->used &&
           s->end + FRAME_HEADER_BYTES <= s->n) {
        if (is_intact_frame(s, s->end))
            e = read_frame(s);
        else if (correct_bit(s, s->end, FRAME_HEADER_BYTES, is_intact_empty_frame))
            report(s, DAMAGE_HEADER, s->end, FRAME_HEADER_BYTES, NULL);
        else
            e = read_damaged_frame(s);
    }
    return e;
}
