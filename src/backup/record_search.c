#include "backup/record_search.h"

#include "backup/stream.h"
#include "log/format.h"
#include "log/frame_stream.h"
#include "log/record_fields.h"

#include <stdlib.h>

struct search {
    struct wanted_record *wanted;
    size_t count;
    struct log_reader reader;
    struct frame_stream frames;
    uint64_t unreadable; /* the segment whose rest cannot be parsed */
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

static bool needs_segment(void *ctx, uint64_t segment) {
    return segment != ((const struct search *)ctx)->unreadable;
}

static bool begin_segment(struct search *s, uint64_t segment, struct span bytes) {
    uint64_t number, segment_bytes;
    if (bytes.n < SEGMENT_HEADER_BYTES ||
        segment_header_get(bytes.p, &number, &segment_bytes) != OK ||
        segment_bytes < LOG_SEGMENT_BYTES_MIN || segment_bytes > UINT32_MAX)
        return false;
    frame_stream_release(&s->frames);
    frame_stream_init(&s->frames, segment_bytes, segment, &s->reader);
    s->frames.tolerates_damage = true;
    return true;
}

static void add_piece(void *ctx, uint64_t segment, uint64_t offset, struct span bytes) {
    struct search *s = ctx;
    if ((offset == 0 && !begin_segment(s, segment, bytes)) ||
        frame_stream_add(&s->frames, bytes) != OK)
        s->unreadable = segment;
}

const char *record_search(const char *path, struct wanted_record *wanted, size_t count,
                          struct backup *ret_manifest) {
    struct search s = {.wanted = wanted, .count = count};
    const struct backup_stream stream = {.ctx = &s, .needs = needs_segment, .piece = add_piece};
    s.reader = (struct log_reader){.ctx = &s, .record = take_record};
    qsort(wanted, count, sizeof *wanted, compare_wanted);
    const char *error = backup_stream_read(path, &stream, ret_manifest);
    frame_stream_release(&s.frames);
    return error;
}
