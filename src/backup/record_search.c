#include "backup/record_search.h"

#include "backup/stream.h"
#include "base/mem.h"
#include "log/damaged_segment.h"
#include "log/format.h"
#include "log/record_fields.h"

#include <stdlib.h>
#include <sys/param.h>

struct search {
    struct wanted_record *wanted;
    size_t count;
    struct damaged_segment segment; /* the one that is being read */
    size_t segment_bytes;           /* 0 until it is known */
};

static int compare_wanted(const void *a, const void *b) {
    const struct wanted_record *x = a, *y = b;
    return x->key != y->key ? (x->key > y->key) - (x->key < y->key) : x->is_payload - y->is_payload;
}

/* False for other records, and for those that lack their content. */
static bool identify(const struct log_record *record, struct wanted_record *ret) {
    struct any_record r;
    if (record->data.n > 0 && record->data.p == NULL)
        return false;
    if (record->type == RECORD_MESSAGE &&
        record_message_get(record->meta, record->data, &r.message) == OK) {
        *ret = (struct wanted_record){.key = r.message.id};
        return r.message.damaged_at == 0 && !r.message.is_emptied;
    }
    if (record->type == RECORD_PAYLOAD &&
        record_decode(payload_fields, record->meta, record->data, &r) == OK) {
        *ret = (struct wanted_record){.key = r.number, .is_payload = true};
        return r.damaged_at == 0;
    }
    return false;
}

static enum err take_record(void *ctx, const struct log_record *record) {
    const struct search *s = ctx;
    struct wanted_record key;
    struct wanted_record *w = identify(record, &key)
                                  ? bsearch(&key, s->wanted, s->count, sizeof key, compare_wanted)
                                  : NULL;
    if (w != NULL) {
        buf_clear(&w->record);
        buf_add(&w->record, record->meta.p - RECORD_HEADER_BYTES, record->bytes);
    }
    return OK;
}

static void ignore_damage(void *ctx, const struct damage *damage) {
    (void)ctx;
    (void)damage;
}

static bool needs_segment(void *ctx, uint64_t segment) {
    (void)ctx;
    return segment > 0;
}

/* From the segment's header or, if that is damaged, from the position of its first frame. 0 if neither is usable. */
static size_t find_segment_bytes(uint64_t segment, struct span start) {
    uint64_t number, bytes;
    if (start.n < SEGMENT_HEADER_BYTES + FRAME_HEADER_BYTES)
        return 0;
    if (segment_header_get(start.p, &number, &bytes) != OK)
        bytes = (frame_header_get(start.p + SEGMENT_HEADER_BYTES).position - SEGMENT_HEADER_BYTES) /
                segment;
    return bytes >= LOG_SEGMENT_BYTES_MIN && bytes <= UINT32_MAX ? (size_t)bytes : 0;
}

static void finish_segment(struct search *s) {
    if (s->segment.p == NULL)
        return;
    const struct damage_reader reader = {s, take_record, ignore_damage};
    struct buf corrections = {.max = SIZE_MAX};
    s->segment.reader = &reader;
    s->segment.corrections = &corrections;
    (void)!damaged_segment_scan(&s->segment);
    buf_release(&corrections);
    free(s->segment.p);
    s->segment = (struct damaged_segment){0};
}

static void add_piece(void *ctx, uint64_t segment, uint64_t offset, struct span bytes) {
    struct search *s = ctx;
    if (offset == 0) {
        finish_segment(s);
        const size_t stated = find_segment_bytes(segment, bytes);
        const size_t n = s->segment_bytes = stated > 0 ? stated : s->segment_bytes;
        if (n > 0)
            s->segment =
                (struct damaged_segment){.p = mem_alloc(n), .n = n, .position = segment * n};
    }
    if (offset < s->segment.n)
        memcpy(s->segment.p + offset, bytes.p, (size_t)MIN(bytes.n, s->segment.n - offset));
}

const char *record_search(const char *path, struct wanted_record *wanted, size_t count,
                          struct backup *ret_manifest) {
    struct search s = {.wanted = wanted, .count = count};
    const struct backup_stream stream = {.ctx = &s, .needs = needs_segment, .piece = add_piece};
    qsort(wanted, count, sizeof *wanted, compare_wanted);
    const char *error = backup_stream_read(path, &stream, ret_manifest);
    finish_segment(&s);
    return error;
}
