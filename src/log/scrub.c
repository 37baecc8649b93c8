#include "log/scrub.h"

#include "base/le.h"
#include "base/mem.h"
#include "log/known_end.h"
#include "log/log_int.h"
#include "model/backup.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define RANGE_STEP_BYTES ((size_t)1024 * 1024)
#define SEARCH_BYTES ((size_t)64 * 1024)
/* Stands for the bytes of an unreadable block. Zeros would pass for a payload of zeros. */
#define UNREADABLE 0xa5

/* -- ranges ---------------------------------------------------------------------------------- */

void log_ranges_add(struct log_ranges *set, struct log_range range) {
    size_t first = 0;
    while (first < set->count && set->items[first].end <= range.begin)
        first++;
    size_t after = first;
    for (; after < set->count && set->items[after].begin < range.end; after++) {
        range.begin = MIN(range.begin, set->items[after].begin);
        range.end = MAX(range.end, set->items[after].end);
    }
    if (after == first && set->count == LOG_RANGES_MAX)
        return;
    set->items = mem_grow(set->items, (set->count + 1) * sizeof range);
    memmove(set->items + first + 1, set->items + after, (set->count - after) * sizeof range);
    set->items[first] = range;
    set->count = set->count + 1 - (after - first);
}

bool log_ranges_overlap(const struct log_ranges *set, struct log_range range) {
    for (size_t i = 0; i < set->count; i++) {
        if (set->items[i].begin < range.end && range.begin < set->items[i].end)
            return true;
    }
    return false;
}

void log_ranges_release(struct log_ranges *set) {
    free(set->items);
    *set = (struct log_ranges){0};
}

struct log_range_text log_range_text(struct log_range range, uint64_t segment_bytes) {
    struct log_range_text t;
    snprintf(t.text, sizeof t.text,
             "file segment-%016" PRIu64 ", offset %" PRIu32 ", %" PRIu32 " bytes",
             range.begin / segment_bytes, (uint32_t)(range.begin % segment_bytes),
             (uint32_t)(range.end - range.begin));
    return t;
}

/* -- reading --------------------------------------------------------------------------------- */

/* One step. All numbers are offsets in the file. */
struct step {
    struct scrub *scrub;
    int handle;
    uint64_t stop;       /* no frame from here on is examined */
    uint64_t limit;      /* no frame reaches beyond */
    uint64_t begin, end; /* of the buffer's contents */
};

static int read_file(const struct step *t, uint64_t offset, uint8_t *p, size_t n) {
    const struct log_config *c = t->scrub->files;
    if (t->scrub->uses_cache || c->io->read_direct == NULL)
        return c->io->read(c->io_ctx, t->handle, (int64_t)offset, p, n);
    return c->io->read_direct(c->io_ctx, t->handle, (int64_t)offset, p, n);
}

static void fill_buffer(struct step *t, uint64_t begin, uint64_t end) {
    struct scrub *s = t->scrub;
    t->begin = begin - begin % PAGE_BYTES;
    t->end = MIN(roundup(end, (uint64_t)PAGE_BYTES), (uint64_t)s->files->segment_bytes);
    const size_t n = (size_t)(t->end - t->begin);
    if (n > s->buffer_bytes) {
        scrub_release(s);
        s->buffer = mem_grow(NULL, n + PAGE_BYTES);
        s->buffer_bytes = n;
    }
    uint8_t *p = s->buffer + -(uintptr_t)s->buffer % PAGE_BYTES;
    s->read_bytes += n;
    if (read_file(t, t->begin, p, n) == 0)
        return;
    for (size_t at = 0; at < n; at += PAGE_BYTES) {
        if (read_file(t, t->begin + at, p + at, MIN(PAGE_BYTES, n - at)) < 0)
            memset(p + at, UNREADABLE, MIN(PAGE_BYTES, n - at));
    }
}

/* At least `n` bytes. */
static struct span view(struct step *t, uint64_t offset, size_t n) {
    if (offset + n > t->end)
        fill_buffer(t, offset, MAX(offset + n, t->stop));
    const uint8_t *p = t->scrub->buffer + -(uintptr_t)t->scrub->buffer % PAGE_BYTES;
    return span_of(p + (offset - t->begin), (size_t)(t->end - offset));
}

/* -- verifying ------------------------------------------------------------------------------- */

size_t scrub_measure(struct span bytes, uint64_t position, uint64_t room, uint64_t segment_bytes) {
    const bool is_segment_header = position % segment_bytes == 0;
    const size_t header_bytes = is_segment_header ? SEGMENT_HEADER_BYTES : FRAME_HEADER_BYTES;
    if (room < header_bytes)
        return 0;
    if (bytes.n < header_bytes)
        return header_bytes;
    if (is_segment_header) {
        uint64_t number, size;
        const bool is_valid = segment_header_get(bytes.p, &number, &size) == OK &&
                              number == position / segment_bytes && size == segment_bytes;
        return is_valid ? header_bytes : 0;
    }
    if (le_get64(bytes.p + 8) != position) /* the quick test of a search */
        return 0;
    const struct frame_header h = frame_header_get(bytes.p);
    if (!frame_header_plausible(&h, position, room))
        return 0;
    const size_t n = header_bytes + h.body_bytes;
    return n > bytes.n || frame_body_valid(bytes.p, &h) ? n : 0;
}

static bool is_full_length(const struct step *t) {
    const struct log_config *c = t->scrub->files;
    uint8_t last;
    return c->io->read(c->io_ctx, t->handle, c->segment_bytes - 1, &last, 1) == 0;
}

/* The distance to the next frame, or 0 if there is no valid one at `offset`. */
static uint64_t verify_at(struct step *t, uint64_t offset) {
    struct scrub *s = t->scrub;
    const uint64_t segment_bytes = (uint64_t)s->files->segment_bytes;
    struct span bytes;
    size_t n = 1;
    do {
        bytes = view(t, offset, n);
        n = scrub_measure(bytes, s->position, t->limit - offset, segment_bytes);
    } while (n > bytes.n);
    if (n == 0 || offset == 0)
        return n;
    const struct frame_header h = frame_header_get(bytes.p);
    s->last_frame = MAX(s->last_frame, s->position);
    s->durable_max = MAX(s->durable_max, h.durable);
    if (h.kind != FRAME_END)
        return n;
    return is_full_length(t) ? segment_bytes - offset : 0; /* a start refuses a short file */
}

static void end_damage(struct scrub *s, struct log_ranges *found) {
    if (s->damage_begin != 0)
        log_ranges_add(found, (struct log_range){s->damage_begin, s->position});
    s->damage_begin = 0;
}

static void skip_damage(struct scrub *s, uint64_t bytes) {
    if (s->damage_begin == 0)
        s->damage_begin = s->position;
    s->position += bytes;
}

void scrub_seek(struct scrub *s, uint64_t position) {
    s->position = position;
    s->damage_begin = 0;
}

int scrub_step(struct scrub *s, uint64_t end, size_t budget, struct log_ranges *found) {
    const struct log_config *c = s->files;
    const uint64_t segment_bytes = (uint64_t)c->segment_bytes;
    const uint64_t base = s->position - s->position % segment_bytes;
    struct step t = {.scrub = s,
                     .handle = log_segment_open(c->io, c->io_ctx, base / segment_bytes),
                     .limit = MIN(end - base, segment_bytes)};
    t.stop = MIN(s->position - base + budget, t.limit);
    if (t.handle == -ENOENT)
        skip_damage(s, base + t.limit - s->position);
    else if (t.handle < 0)
        return t.handle;
    while (s->position - base < t.stop) {
        const uint64_t n = verify_at(&t, s->position - base);
        if (n == 0) {
            skip_damage(s, LOG_RECORD_ALIGN);
        } else {
            end_damage(s, found);
            s->position += n;
        }
    }
    if (s->position - base >= t.limit)
        end_damage(s, found);
    if (t.handle >= 0)
        c->io->close(c->io_ctx, t.handle);
    if (s->buffer_bytes > 2 * RANGE_STEP_BYTES) /* after a large frame */
        scrub_release(s);
    return 0;
}

int scrub_range(struct scrub *s, struct log_range range, struct log_ranges *found) {
    int e = 0;
    for (scrub_seek(s, range.begin); e == 0 && s->position < range.end;)
        e = scrub_step(s, range.end, RANGE_STEP_BYTES, found);
    return e;
}

/* Seeks the last plausible frame header at or before `position`, or else the segment's header. */
static int seek_frame(struct scrub *s, uint64_t position) {
    const struct log_config *c = s->files;
    const uint64_t segment_bytes = (uint64_t)c->segment_bytes;
    const uint64_t base = position - position % segment_bytes;
    struct step t = {.scrub = s,
                     .handle = log_segment_open(c->io, c->io_ctx, base / segment_bytes),
                     .begin = segment_bytes};
    scrub_seek(s, base);
    if (t.handle < 0)
        return t.handle == -ENOENT ? 0 : t.handle;
    uint64_t offset = MIN(position - base, segment_bytes - FRAME_HEADER_BYTES);
    for (offset -= offset % LOG_RECORD_ALIGN; offset > 0; offset -= LOG_RECORD_ALIGN) {
        if (offset < t.begin)
            fill_buffer(&t, offset - MIN(offset, SEARCH_BYTES), offset + FRAME_HEADER_BYTES);
        const struct frame_header h = frame_header_get(view(&t, offset, FRAME_HEADER_BYTES).p);
        if (frame_header_plausible(&h, base + offset, segment_bytes - offset))
            break;
    }
    s->position += offset;
    c->io->close(c->io_ctx, t.handle);
    return 0;
}

int scrub_around(struct scrub *s, struct log_range range, uint64_t end, struct log_ranges *found) {
    int e = seek_frame(s, range.begin);
    while (e == 0 && s->position < end && (s->position < range.end || s->damage_begin != 0))
        e = scrub_step(s, end, SEARCH_BYTES, found);
    return e;
}

bool scrub_is_structural(struct scrub *s, struct log_range range) {
    const struct log_config *c = s->files;
    const uint64_t number = range.begin / (uint64_t)c->segment_bytes;
    const uint64_t base = number * (uint64_t)c->segment_bytes;
    struct step t = {.scrub = s, .handle = log_segment_open(c->io, c->io_ctx, number)};
    if (t.handle < 0)
        return true;
    uint64_t at = range.begin;
    while (at + FRAME_HEADER_BYTES <= range.end) {
        const struct frame_header h = frame_header_get(view(&t, at - base, FRAME_HEADER_BYTES).p);
        const size_t n = FRAME_HEADER_BYTES + (size_t)h.body_bytes;
        if (h.kind != FRAME_DATA || !frame_header_plausible(&h, at, range.end - at) ||
            !frame_is_usable(view(&t, at - base, n).p, &h))
            break;
        at += n;
    }
    c->io->close(c->io_ctx, t.handle);
    return at != range.end;
}

void scrub_release(struct scrub *s) {
    free(s->buffer);
    s->buffer = NULL;
    s->buffer_bytes = 0;
}

/* -- a directory ----------------------------------------------------------------------------- */

struct listing {
    uint64_t first, last; /* segment numbers; 0 if there is none */
    int64_t last_bytes, bytes_max;
};

static void list_file(void *arg, const char *name, int64_t size) {
    struct listing *l = arg;
    uint64_t number;
    if (!backup_segment_number(name, &number) || number == 0)
        return;
    if (l->first == 0 || number < l->first)
        l->first = number;
    if (number > l->last) {
        l->last = number;
        l->last_bytes = size;
    }
    l->bytes_max = MAX(l->bytes_max, size);
}

/* From the first intact header, or else the size of the largest file. */
static int64_t find_segment_bytes(const struct log_config *c, const struct listing *l) {
    uint64_t size = 0, stated;
    for (uint64_t number = l->first; size == 0 && number <= l->last; number++) {
        uint8_t header[SEGMENT_HEADER_BYTES];
        const int handle = log_segment_open(c->io, c->io_ctx, number);
        if (handle < 0)
            continue;
        if (c->io->read(c->io_ctx, handle, 0, header, sizeof header) < 0 ||
            segment_header_get(header, &stated, &size) != OK)
            size = 0;
        c->io->close(c->io_ctx, handle);
    }
    return size > 0 ? (int64_t)size : l->bytes_max;
}

int scrub_directory(struct log_config *files, struct log_ranges *found, uint64_t *ret_durable) {
    struct listing l = {0};
    int e = files->io->list(files->io_ctx, list_file, &l);
    if (e < 0)
        return e;
    const int64_t size = l.first > 0 ? find_segment_bytes(files, &l) : 0;
    if (size < LOG_SEGMENT_BYTES_MIN || size > UINT32_MAX || size % LOG_RECORD_ALIGN != 0)
        return -ENOENT;
    files->segment_bytes = size;
    const struct log_range all = {l.first * (uint64_t)size, (l.last + 1) * (uint64_t)size};
    const struct known_end known = known_end_read(files->io, files->io_ctx);
    struct scrub s = {.files = files};
    e = scrub_range(&s, all, found);
    scrub_release(&s);
    if (e < 0)
        return e;
    /* Frames that were written without syncs state no durable position. */
    *ret_durable = l.last_bytes < size ? all.end : s.durable_max > 0 ? s.durable_max : s.last_frame;
    if (known_end_is_beyond(known, *ret_durable))
        *ret_durable = known.position - FRAME_HEADER_BYTES;
    return 0;
}
