/* Reading one record, from the chunks in memory or from its segment. Loop thread. */
#include "log/checkpoint_file.h"
#include "log/log_int.h"

#include "base/logging.h"

#include <assert.h>
#include <inttypes.h>

static const uint8_t *in_memory(const struct chunk_list *list, uint64_t position) {
    for (const struct chunk *c = list->first; c; c = c->next)
        if (position >= c->position && position < c->position + c->n)
            return c->p + (position - c->position);
    return NULL;
}

static const struct segment *segment_find(const struct log *log, uint64_t number) {
    assert(log->segments.count > 0 && number >= log->segments.items[0].number);
    size_t i = (size_t)(number - log->segments.items[0].number);
    assert(i < log->segments.count && log->segments.items[i].number == number);
    return &log->segments.items[i];
}

/* Copies from memory what is not yet on disk, or since a moment ago; false when it has to be read there.
 * All but the sums: the log thread may be writing those. */
static bool read_memory(const struct log *log, uint64_t position, uint8_t *p, size_t bytes) {
    bool is_durable = position < log->durable;
    const uint8_t *memory = in_memory(is_durable ? &log->recent : &log->filling, position);
    if (is_durable && !memory)
        return false;
    if (!memory && log->frame && position >= log->end)
        memory = log->frame + (position - log->end);
    if (!memory)
        memory = in_memory(&log->taken, position);
    assert(memory);
    memcpy(p, memory, RECORD_HEADER_BYTES / 2);
    memcpy(p + RECORD_HEADER_BYTES, memory + RECORD_HEADER_BYTES, bytes - RECORD_HEADER_BYTES);
    return true;
}

static void read_bytes(const struct log *log, uint64_t position, uint8_t *p, size_t bytes) {
    const struct segment *s = segment_find(log, segment_of(log, position));
    int e = log->io->read(log->io_ctx, s->handle, (int64_t)offset_of(log, position), p, bytes);
    if (e < 0)
        log_damaged(log, position, strerror(-e));
}

/* Durable bytes. A small read takes the rest of its page, too, and keeps it: what is asked for next
 * often lies right behind. */
static void read_file(struct log *log, uint64_t position, uint8_t *p, size_t bytes) {
    struct page *page = &log->page;
    if (position < page->position || position + bytes > page->position + page->n) {
        uint64_t offset = offset_of(log, position), end = (offset / PAGE_BYTES + 1) * PAGE_BYTES;
        uint64_t n = end - offset, durable = log->durable - position;
        if (n > durable)
            n = durable;
        if (bytes > n || end > log->segment_bytes) {
            read_bytes(log, position, p, bytes);
            return;
        }
        page->position = position;
        page->n = (size_t)n;
        read_bytes(log, position, page->p, page->n);
    }
    memcpy(p, page->p + (position - page->position), bytes);
}

static size_t bytes_of(const struct record_header *h) {
    return align8(RECORD_HEADER_BYTES + (size_t)h->meta_bytes + h->data_bytes);
}

size_t log_record_size(struct log *log, uint64_t position) {
    uint8_t p[RECORD_HEADER_BYTES];
    if (!read_memory(log, position, p, sizeof p))
        read_file(log, position, p, sizeof p);
    struct record_header h = record_header_get(p);
    if (offset_of(log, position) + bytes_of(&h) > log->segment_bytes)
        log_damaged(log, position, "a record's size is not what was written");
    return bytes_of(&h);
}

bool log_read_start(struct log *log, uint64_t position, size_t bytes, struct buf *out,
                    struct record_header *ret, struct span *ret_meta, struct span *ret_data) {
    buf_clear(out);
    uint8_t *p = buf_reserve(out, bytes);
    bool memory = read_memory(log, position, p, bytes);
    if (!memory)
        read_file(log, position, p, bytes);
    out->n = bytes;
    *ret = record_header_get(p);
    *ret_meta = span_of(p + RECORD_HEADER_BYTES, ret->meta_bytes);
    *ret_data = span_of(p + RECORD_HEADER_BYTES + ret->meta_bytes, ret->data_bytes);
    return !memory;
}

uint8_t log_record_read(struct log *log, uint64_t position, size_t bytes, struct buf *out,
                        struct span *ret_meta, struct span *ret_data) {
    struct record_header h;
    bool has_sums = log_read_start(log, position, bytes, out, &h, ret_meta, ret_data);
    if (bytes_of(&h) != bytes)
        log_damaged(log, position, "a record's size is not what was written");
    if (has_sums && !record_sums_hold(&h, *ret_meta, *ret_data))
        log_damaged(log, position, "a record's checksum does not match");
    return h.type;
}
