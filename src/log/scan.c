#include "log/scan.h"

#include "base/hash.h"
#include "base/le.h"
#include "log/record.h"

#include <assert.h>

#define SECTOR_BYTES UINT64_C(512)

/* The whole frame in the window: verify, then hand out. */
static bool frame_small(struct scan *s, const struct frame_header *h) {
    size_t bytes = FRAME_HEADER_BYTES + (size_t)h->body_bytes;
    const uint8_t *p = window_at(s->window, s->offset, bytes);
    if (!p || !frame_body_valid(p, h))
        return false;
    for (size_t at = FRAME_HEADER_BYTES; at < bytes;) {
        struct log_record r = record_view(p + at, s->segment_begin + s->offset + at);
        s->records++;
        if (s->reader && (s->error = s->reader->record(s->reader->ctx, &r)) != OK)
            return true;
        at += r.bytes;
    }
    return true;
}

enum pass {
    PASS_VERIFY,           /* all but big optional data */
    PASS_READ,             /* the same records, to the reader */
    PASS_VERIFY_ESSENTIAL, /* all but optional data */
    PASS_READ_DAMAGED,     /* to the reader, with the optional data that is intact */
};

/* The record at `offset` if its data is intact. Otherwise reports it and returns NULL. */
static const uint8_t *intact_record(struct scan *s, uint64_t offset, size_t bytes) {
    const uint8_t *p = window_at(s->window, offset, bytes);
    int error = s->window->error;
    if (p ? record_data_is_intact(p) : !log_error_is_damage(error))
        return p;
    s->window->error = 0;
    assert(s->damaged != NULL);
    s->damaged(s->damaged_ctx, (struct log_damage){s->segment_begin + offset, bytes, false},
               p ? "a record's checksum does not match" : strerror(-error));
    return NULL;
}

/* A frame, record by record, leaving some data unread. Twice: a frame is applied whole or not at all. */
static bool frame_by_records(struct scan *s, const struct frame_header *h, enum pass pass) {
    const uint8_t *p = window_at(s->window, s->offset, FRAME_HEADER_BYTES);
    if (!p)
        return false;
    uint64_t sum = frame_sum_begin(p);
    size_t end = FRAME_HEADER_BYTES + (size_t)h->body_bytes;
    for (size_t at = FRAME_HEADER_BYTES; at < end;) {
        p = window_at(s->window, s->offset + at, RECORD_HEADER_BYTES);
        if (!p || end - at < RECORD_HEADER_BYTES)
            return false;
        sum = frame_sum_add(sum, p);
        struct record_header rh = record_header_get(p);
        size_t used = align8(RECORD_HEADER_BYTES + (size_t)rh.meta_bytes + rh.data_bytes);
        if (used > end - at)
            return false;
        bool skip = record_data_is_optional(rh.type) &&
                    (pass == PASS_READ_DAMAGED
                         ? !intact_record(s, s->offset + at, used)
                         : pass == PASS_VERIFY_ESSENTIAL || rh.data_bytes >= SCAN_SKIP_BYTES);
        p = window_at(s->window, s->offset + at,
                      skip ? RECORD_HEADER_BYTES + (size_t)rh.meta_bytes : used);
        if (!p)
            return false;
        struct log_record r = record_view(p, s->segment_begin + s->offset + at);
        if (skip)
            r.data.p = NULL;
        /* Every pass verifies: the second may read the disk again, and get other bytes. */
        if (hash64(r.meta, rh.type) != rh.meta_sum || (!skip && !record_data_is_intact(p)))
            return false;
        if (pass == PASS_READ || pass == PASS_READ_DAMAGED) {
            s->records++;
            if (s->reader && (s->error = s->reader->record(s->reader->ctx, &r)) != OK)
                return true;
        }
        at += used;
    }
    return sum == h->sum;
}

/* Only then is it worth going record by record: a batch of small messages is read in one piece. */
static bool begins_with_big_data(const struct scan *s, const struct frame_header *h) {
    if (h->body_bytes < SCAN_SKIP_BYTES)
        return false;
    const uint8_t *p = window_at(s->window, s->offset + FRAME_HEADER_BYTES, RECORD_HEADER_BYTES);
    return p && record_header_get(p).data_bytes >= SCAN_SKIP_BYTES;
}

static bool read_frame(struct scan *s, const struct frame_header *h) {
    bool is_big = s->trusted && begins_with_big_data(s, h);
    if (is_big && frame_by_records(s, h, PASS_VERIFY))
        return frame_by_records(s, h, PASS_READ);
    if (!is_big && frame_small(s, h))
        return true;
    int error = s->window->error;
    if (error < 0 && !log_error_is_damage(error))
        return false;
    s->may_tolerate = s->segment_begin + s->offset >= s->tolerates_below;
    if (s->may_tolerate)
        return false;
    s->window->error = 0;
    return frame_by_records(s, h, PASS_VERIFY_ESSENTIAL) &&
           frame_by_records(s, h, PASS_READ_DAMAGED);
}

enum scan_stop scan_frames(struct scan *s) {
    s->window->avoids_bad_blocks |= s->damaged != NULL;
    s->may_tolerate = false;
    uint64_t stop = s->budget ? s->offset + s->budget : UINT64_MAX;
    while (s->offset < stop) {
        const uint8_t *p = window_at(s->window, s->offset, FRAME_HEADER_BYTES);
        if (!p)
            return s->window->error < 0 ? SCAN_IO : SCAN_BAD;
        struct frame_header h = frame_header_get(p);
        if (!frame_header_plausible(&h, s->segment_begin + s->offset,
                                    s->window->file_bytes - s->offset))
            return SCAN_BAD;
        if (!read_frame(s, &h))
            return s->window->error < 0 ? SCAN_IO : SCAN_BAD;
        if (s->error != OK)
            return SCAN_READER;
        s->frames++;
        if (h.durable > s->durable_max)
            s->durable_max = h.durable;
        if (h.kind == FRAME_END)
            return SCAN_END;
        s->offset += FRAME_HEADER_BYTES + h.body_bytes;
    }
    return SCAN_BUDGET;
}

/* Lets a search go on after a bad block, if the window allows that. */
static bool forgive(struct window *w, int *ret_error) {
    if (!w->avoids_bad_blocks || !log_error_is_damage(w->error))
        return false;
    *ret_error = w->error;
    w->error = 0;
    return true;
}

/* The next offset at which a frame may start. Most of the last segment is usually zeros, and no frame kind is zero. */
static uint64_t next_candidate(const struct window *w, uint64_t at) {
    return window_skip_zeros(w, at + 8);
}

bool scan_finds_later(struct window *w, uint64_t segment_begin, uint64_t offset, uint64_t position,
                      uint64_t *ret_offset) {
    int error = 0; /* it counts only if nothing is found: the bad block may hide the frame */
    (void)forgive(w, &error);
    for (uint64_t at = align8(offset); at + FRAME_HEADER_BYTES <= w->file_bytes;
         at = next_candidate(w, at)) {
        const uint8_t *p = window_at(w, at, FRAME_HEADER_BYTES);
        if (!p && !forgive(w, &error))
            return false;
        if (!p) {
            at |= SECTOR_BYTES - 8;
            continue;
        }
        struct frame_header h = frame_header_get(p);
        if (h.durable <= position ||
            !frame_header_plausible(&h, segment_begin + at, w->file_bytes - at))
            continue;
        p = window_at(w, at, FRAME_HEADER_BYTES + (size_t)h.body_bytes);
        if (p && frame_body_valid(p, &h)) {
            *ret_offset = at;
            return true;
        }
        (void)forgive(w, &error);
    }
    if (error < 0)
        w->error = error;
    return false;
}

uint64_t scan_last_frame_end(struct window *w, uint64_t segment_begin, uint64_t offset) {
    uint64_t end = offset;
    const uint8_t *p;
    for (uint64_t at = offset; (p = window_at(w, at, FRAME_HEADER_BYTES)) != NULL;
         at = next_candidate(w, at)) {
        struct frame_header h = frame_header_get(p);
        if (frame_header_plausible(&h, segment_begin + at, w->file_bytes - at))
            end = at + FRAME_HEADER_BYTES + h.body_bytes;
    }
    return end;
}
