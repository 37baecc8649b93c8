/* Opening a directory: finding the segments, reading every frame, telling a torn tail from
 * corruption (L3, L4, L5), repairing the tail. */
#include "log/known_end.h"
#include "log/log_int.h"
#include "log/scan.h"

#include "base/hash.h"
#include "base/mem.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct opening {
    struct log *log;
    bool repair;                        /* false: log_check, which changes nothing */
    uint64_t begin, end, first_segment; /* as in log_config */
    bool tolerates_damage;
    const struct log_reader *reader;
    struct log_findings *findings;
    struct log_trouble *trouble;
    struct window window;
    struct segments spares;  /* serials; no handles */
    struct segments dropped; /* of the tail, newest first: removed once what is left is on disk */
    bool knows_next;         /* the last segment that was read: SEGMENT_KNOWS_NEXT */
    uint64_t durable_max;
};

__attribute__((format(printf, 3, 4))) static enum err trouble(struct opening *o, enum err e,
                                                              const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(o->trouble->text, sizeof o->trouble->text, format, args);
    va_end(args);
    return e;
}

static enum err io_trouble(struct opening *o, const char *what, const char *name, int e) {
    return trouble(o, ERR_IO, "cannot %s %s: %s", what, name, strerror(-e));
}

/* -- finding the files ----------------------------------------------------------------------- */

static void found_file(void *arg, const char *name, int64_t size) {
    struct opening *o = arg;
    uint64_t number = 0;
    const char *digits = strchr(name, '-');
    if (!digits || sscanf(digits + 1, "%16" SCNu64, &number) != 1)
        return;
    char segment[LOG_NAME_BYTES], spare[LOG_NAME_BYTES];
    log_segment_name(segment, number);
    log_spare_name(spare, number);
    if (strcmp(name, spare) == 0) {
        segments_add(&o->spares, number, -1);
        o->spares.items[o->spares.count - 1].file_bytes = (uint64_t)size;
    }
    if (strcmp(name, segment) != 0)
        return;
    segments_add(&o->log->segments, number, -1);
    struct segment *s = o->log->segments.items;
    s[o->log->segments.count - 1].file_bytes = (uint64_t)size;
    for (size_t i = o->log->segments.count - 1; i > 0 && s[i - 1].number > s[i].number; i--) {
        struct segment t = s[i];
        s[i] = s[i - 1];
        s[i - 1] = t;
    }
}

/* Removes the file that an interrupted begin_new left. */
static enum err remove_spares(struct opening *o) {
    for (size_t i = 0; i < o->spares.count; i++) {
        char name[LOG_NAME_BYTES];
        log_spare_name(name, o->spares.items[i].number);
        int e = o->log->io->remove(o->log->io_ctx, name);
        if (e < 0)
            return io_trouble(o, "remove", name, e);
    }
    o->spares.count = 0;
    return OK;
}

static const char *missing_segment_advice(const struct opening *o) {
    return o->log->copier != NULL
               ? "see \"Rejoin with an empty directory\" in docs/operations/cluster-recovery.md"
               : "restore it from a backup";
}

static enum err open_segments(struct opening *o) {
    struct segments *s = &o->log->segments;
    for (size_t i = 0; i < s->count; i++) {
        char name[LOG_NAME_BYTES];
        if (s->items[i].number != s->items[0].number + i) {
            log_segment_name(name, s->items[0].number + i);
            return trouble(o, ERR_CORRUPT,
                           "%s is missing: the segments before and after it are there; %s", name,
                           missing_segment_advice(o));
        }
        log_segment_name(name, s->items[i].number);
        int handle = o->log->io->open(o->log->io_ctx, name, false, 0);
        if (handle < 0)
            return io_trouble(o, "open", name, handle);
        s->items[i].handle = handle;
    }
    return OK;
}

/* -- headers --------------------------------------------------------------------------------- */

static uint64_t begin_of(const struct opening *o, size_t i) {
    return o->log->segments.items[i].number * o->log->segment_bytes;
}

static enum err read_header(struct opening *o, size_t i) {
    char name[LOG_NAME_BYTES];
    log_segment_name(name, o->log->segments.items[i].number);
    uint64_t file_bytes = o->log->segments.items[i].file_bytes;
    if (file_bytes < SEGMENT_HEADER_BYTES)
        return trouble(o, ERR_CORRUPT, "%s, offset 0: the file is cut short", name);
    window_file(&o->window, o->log->segments.items[i].handle, SEGMENT_HEADER_BYTES);
    const uint8_t *p = window_at(&o->window, 0, SEGMENT_HEADER_BYTES);
    if (!p)
        return io_trouble(o, "read", name, o->window.error);
    uint64_t number, segment_bytes;
    enum err e = segment_header_get(p, &number, &segment_bytes);
    if (e == ERR_VERSION)
        return trouble(o, e,
                       "%s was written by a newer version of nixie (this one reads format %d)",
                       name, LOG_FORMAT_VERSION);
    if (e == OK && number == o->log->segments.items[i].number &&
        segment_bytes >= LOG_SEGMENT_BYTES_MIN && segment_bytes <= UINT32_MAX &&
        (i == 0 || segment_bytes == o->log->segment_bytes)) {
        /* Segments are made whole before they get their name: no crash leaves a short one. */
        if (file_bytes < segment_bytes)
            return trouble(o, ERR_CORRUPT, "%s, offset %" PRIu64 ": the file is cut short", name,
                           file_bytes);
        o->log->segment_bytes = segment_bytes;
        o->knows_next = segment_header_flags(p) & SEGMENT_KNOWS_NEXT;
        return OK;
    }
    return trouble(o, ERR_CORRUPT, "%s, offset 0: the segment's header is damaged", name);
}

static void drop_last_segment(struct opening *o) {
    struct segments *s = &o->log->segments;
    struct segment last = s->items[--s->count];
    o->log->io->close(o->log->io_ctx, last.handle);
    segments_add(&o->dropped, last.number, -1);
}

static enum err remove_dropped(struct opening *o) {
    for (size_t i = 0; i < o->dropped.count; i++) {
        char name[LOG_NAME_BYTES];
        log_segment_name(name, o->dropped.items[i].number);
        int e = o->log->io->remove(o->log->io_ctx, name);
        if (e >= 0)
            e = o->log->io->sync_dir(o->log->io_ctx);
        if (e < 0)
            return io_trouble(o, "remove", name, e);
    }
    return OK;
}

/* What is behind the end may be as the power left it. */
static void drop_segments_behind_end(struct opening *o) {
    const struct segments *s = &o->log->segments;
    while (o->end > 0 && s->count > 1 && begin_of(o, s->count - 1) > o->end)
        drop_last_segment(o);
}

/* The newest segments may have been made, and even written in part, when the power went: without a
 * header, and with nothing in them that was ever seen durable, they hold nothing (L4). */
static enum err drop_unwritten_segments(struct opening *o) {
    struct segments *s = &o->log->segments;
    while (s->count > 1) {
        size_t i = s->count - 1;
        enum err e = read_header(o, i);
        if (e != ERR_CORRUPT || s->items[i].file_bytes < o->log->segment_bytes)
            return e;
        uint64_t found;
        window_file(&o->window, s->items[i].handle, o->log->segment_bytes);
        if (scan_finds_later(&o->window, begin_of(o, i), SEGMENT_HEADER_BYTES, begin_of(o, i),
                             &found))
            return e;
        if (o->window.error < 0)
            return io_trouble(o, "read", "the last segment", o->window.error);
        /* One read is not enough to remove a file: repeat it once the disk has been seen to work. */
        if ((e = read_header(o, 0)) != OK || (e = read_header(o, i)) != ERR_CORRUPT)
            return e;
        drop_last_segment(o);
    }
    return OK;
}

/* -- frames ---------------------------------------------------------------------------------- */

/* True when all of segment i is known to be on disk: a batch syncs each segment before it writes
 * the first frame of the next one, so the head of that frame says so (`durable` is 0 when nothing
 * is ever synced). Then the big data of segment i need not be read. */
static bool is_trusted(struct opening *o, size_t i) {
    if (!o->repair || i + 1 >= o->log->segments.count)
        return false;
    window_file(&o->window, o->log->segments.items[i + 1].handle, o->log->segment_bytes);
    struct scan s = {.window = &o->window,
                     .segment_begin = begin_of(o, i + 1),
                     .offset = SEGMENT_HEADER_BYTES,
                     .budget = 1,
                     .trusted = true};
    bool trusted = scan_frames(&s) != SCAN_BAD && s.durable_max > 0;
    if (o->tolerates_damage)
        o->window.error = 0; /* a lasting error occurs again when that segment is read */
    return trusted;
}

/* L3: true if a valid frame after segment i, offset saw that position durable. Returns that frame's place. */
static bool find_witness(struct opening *o, size_t i, uint64_t offset, size_t *ret_segment,
                         uint64_t *ret_offset) {
    for (size_t k = i; k < o->log->segments.count; k++) {
        window_file(&o->window, o->log->segments.items[k].handle, o->log->segment_bytes);
        if (scan_finds_later(&o->window, begin_of(o, k), k == i ? offset : SEGMENT_HEADER_BYTES,
                             begin_of(o, i) + offset, ret_offset)) {
            *ret_segment = k;
            return true;
        }
    }
    return false;
}

static void note_damage(void *ctx, struct log_damage damage, const char *cause) {
    struct opening *o = ctx;
    damaged_records_add(&o->findings->damaged, damage.position, o->log->segment_bytes);
    if (o->repair)
        log_damage_report(o->log, damage, cause);
}

/* Scans segment i. A frame with damaged data is read only if it cannot be part of a torn tail. */
static enum scan_stop scan_segment(struct opening *o, size_t i, struct scan *s) {
    if (!o->tolerates_damage)
        return scan_frames(s);
    s->damaged = note_damage;
    s->damaged_ctx = o;
    s->tolerates_below = o->end;
    for (;;) {
        enum scan_stop stop = scan_frames(s);
        uint64_t position = s->segment_begin + s->offset, offset;
        size_t k;
        if (!s->may_tolerate || o->end > 0)
            return stop;
        if (stop == SCAN_IO)
            o->window.error = 0; /* a torn write is readable */
        else if (!find_witness(o, i, s->offset, &k, &offset))
            return stop;
        window_file(&o->window, o->log->segments.items[i].handle, o->log->segment_bytes);
        s->tolerates_below = position + 1;
    }
}

/* A faulty read must not destroy intact data, so bytes are read twice before they are erased or
 * overwritten. Call this between the reads. It empties the window, and checks by the segment's
 * header that the disk works, because an outage could return the same zeros twice. */
static bool restart_reading(struct opening *o, size_t i) {
    window_file(&o->window, o->log->segments.items[i].handle, o->log->segment_bytes);
    const uint8_t *header = window_at(&o->window, 0, SEGMENT_HEADER_BYTES);
    return header != NULL && segment_header_sum_holds(header);
}

static enum err unreliable_read(struct opening *o, size_t i) {
    char name[LOG_NAME_BYTES];
    log_segment_name(name, o->log->segments.items[i].number);
    if (o->window.error < 0)
        return io_trouble(o, "read", name, o->window.error);
    return trouble(o, ERR_IO,
                   "cannot read %s: repeated reads return different data; start the server again "
                   "when the disk works",
                   name);
}

/* The frame at which the log seems to end must be invalid at a second read too. */
static enum err confirm_end(struct opening *o, size_t i, uint64_t offset) {
    struct scan s = {
        .window = &o->window, .segment_begin = begin_of(o, i), .offset = offset, .budget = 1};
    return restart_reading(o, i) && scan_frames(&s) == SCAN_BAD ? OK : unreliable_read(o, i);
}

/* There is no valid frame at segment i, offset: torn or corrupt? L3: any valid frame behind it that
 * saw it durable. */
static enum err judge(struct opening *o, size_t i, uint64_t offset) {
    uint64_t position = begin_of(o, i) + offset, found;
    size_t k;
    if (find_witness(o, i, offset, &k, &found)) {
        char name[LOG_NAME_BYTES], later[LOG_NAME_BYTES];
        log_segment_name(name, o->log->segments.items[i].number);
        log_segment_name(later, o->log->segments.items[k].number);
        return trouble(o, ERR_CORRUPT,
                       "file %s, offset %" PRIu64 ": a frame that was on disk is damaged (file %s, "
                       "offset %" PRIu64 " was written after it); restore the file from a backup",
                       name, offset, later, found);
    }
    if (o->window.error < 0)
        return io_trouble(o, "read", "a segment", o->window.error);
    o->findings->end = position;
    o->findings->torn_position = position;
    return OK;
}

/* A node of a cluster needs no evidence: it gets missing records from the topic. */
static struct known_end known_end(const struct opening *o) {
    if (o->log->copier)
        return (struct known_end){0};
    return known_end_read(o->log->io, o->log->io_ctx);
}

/* Refuses a log that ends at segment i, offset, although it was longer. */
static enum err check_known_end(struct opening *o, size_t i, uint64_t offset) {
    const struct known_end known = known_end(o);
    uint64_t end = begin_of(o, i) + offset;
    if (!known_end_is_beyond(known, end))
        return OK;
    char name[LOG_NAME_BYTES];
    log_segment_name(name, o->log->segments.items[i].number);
    return trouble(o, ERR_CORRUPT,
                   "file %s, offset %" PRIu64 ": acknowledged data is missing: the log ends here, "
                   "but the file `%s` shows that it was %" PRIu64 " bytes longer",
                   name, offset, known.file, known.position - end);
}

#define TAIL_STEP ((uint64_t)4096)

/* Measures the torn tail and, when repairing, erases it. It extends to the last byte that is not zero,
 * except in a reused file, whose old contents are erased but not counted. */
static enum err cut_tail(struct opening *o, size_t i, uint64_t offset) {
    int handle = o->log->segments.items[i].handle;
    window_file(&o->window, handle, o->log->segment_bytes);
    uint64_t last = offset;
    for (uint64_t at = offset, n; at < o->log->segment_bytes; at += n) {
        n = o->log->segment_bytes - at < TAIL_STEP ? o->log->segment_bytes - at : TAIL_STEP;
        const uint8_t *p = window_at(&o->window, at, n);
        if (!p)
            return io_trouble(o, "read", "the last segment", o->window.error);
        if (p[0] == 0 && memcmp(p, p + 1, n - 1) == 0)
            continue;
        uint64_t used = n;
        while (p[used - 1] == 0)
            used--;
        last = at + align8(used);
    }
    int is_reused = log_is_reused(o->log, handle);
    if (is_reused < 0)
        return io_trouble(o, "read", "the last segment", is_reused);
    uint64_t torn_end = is_reused ? scan_last_frame_end(&o->window, begin_of(o, i), offset) : last;
    o->findings->torn_bytes += torn_end - offset;
    if (!o->repair)
        return OK;
    int e = log_write_zeros(o->log, handle, offset, last);
    return e < 0 ? io_trouble(o, "repair", "the last segment", e) : OK;
}

static void drop_segments_after(struct opening *o, size_t i) {
    while (o->log->segments.count > i + 1) {
        drop_last_segment(o);
        o->findings->torn_bytes += o->log->segment_bytes;
    }
}

static enum err read_segment(struct opening *o, size_t i, bool *ret_last) {
    uint64_t first = begin_of(o, i) + SEGMENT_HEADER_BYTES;
    uint64_t begin = o->begin > first ? o->begin : first;
    bool trusted = is_trusted(o, i);
    window_file(&o->window, o->log->segments.items[i].handle, o->log->segment_bytes);
    struct scan s = {.window = &o->window,
                     .segment_begin = begin_of(o, i),
                     .offset = begin - begin_of(o, i),
                     .trusted = trusted,
                     .reader = o->reader,
                     .durable_max = o->durable_max};
    bool is_cut = o->end >= begin && o->end < begin_of(o, i) + o->log->segment_bytes;
    if (is_cut)
        s.budget = o->end - begin;
    enum scan_stop stop = is_cut && s.budget == 0 ? SCAN_BUDGET : scan_segment(o, i, &s);
    o->durable_max = s.durable_max;
    o->findings->frames += s.frames;
    o->findings->records += s.records;
    *ret_last = false;
    if (stop == SCAN_END && i + 1 < o->log->segments.count) {
        log_skip(o->log, o->log->segment_bytes - s.offset - FRAME_HEADER_BYTES);
        return OK;
    }
    char name[LOG_NAME_BYTES];
    log_segment_name(name, o->log->segments.items[i].number);
    if (stop == SCAN_READER)
        return trouble(o, s.error,
                       "file %s, offset %" PRIu64 ": a frame is intact but its records are invalid",
                       name, s.offset);
    if (stop == SCAN_IO)
        return io_trouble(o, "read", name, o->window.error);
    *ret_last = true;
    if (o->end > 0) {
        o->findings->end = begin_of(o, i) + s.offset;
        if (o->findings->end != o->end)
            return trouble(o, ERR_CORRUPT, "the log ends at position %" PRIu64 ", not at %" PRIu64,
                           o->findings->end, o->end);
        o->findings->torn_position = o->end;
        return cut_tail(o, i, s.offset);
    }
    if (stop == SCAN_END) {
        if (o->knows_next && o->dropped.count == 0) {
            log_segment_name(name, o->log->segments.items[i].number + 1);
            return trouble(o, ERR_CORRUPT, "%s is missing: the previous segment refers to it; %s",
                           name, missing_segment_advice(o));
        }
        /* Nothing was written to the next segment yet. The end frame is written again, by the batch
         * that does. */
        o->findings->end = begin_of(o, i) + s.offset;
        enum err e = check_known_end(o, i, s.offset);
        return e == OK && o->repair ? cut_tail(o, i, s.offset) : e;
    }
    enum err e = judge(o, i, s.offset);
    if (e == OK && o->repair)
        e = confirm_end(o, i, s.offset);
    if (e == OK)
        e = check_known_end(o, i, s.offset);
    if (e != OK)
        return e;
    drop_segments_after(o, i);
    return cut_tail(o, i, s.offset);
}

/* Writes again what is above every durable position seen: if a sync failed before, the kernel may
 * hold it for clean, and no sync would bring it to the disk. */
static enum err write_again(struct opening *o, size_t i) {
    uint64_t begin = begin_of(o, i), at = 0, end = o->log->segment_bytes;
    if (o->durable_max > begin)
        at = o->durable_max - begin;
    if (o->findings->end < begin + end)
        end = o->findings->end - begin;
    int handle = o->log->segments.items[i].handle;
    window_file(&o->window, handle, o->log->segment_bytes);
    while (at < end) {
        size_t n = end - at < 64 * 1024 ? (size_t)(end - at) : 64 * 1024;
        const uint8_t *p = window_at(&o->window, at, n);
        uint64_t sum = p ? hash64(span_of(p, n), 0) : 0;
        p = p && restart_reading(o, i) ? window_at(&o->window, at, n) : NULL;
        if (!p || hash64(span_of(p, n), 0) != sum)
            return unreliable_read(o, i);
        int e = o->log->io->write(o->log->io_ctx, handle, (int64_t)at, p, n);
        if (e < 0)
            return io_trouble(o, "sync", "a segment", e);
        at += n;
    }
    return OK;
}

/* What was read may be in the page cache only (the process was killed, not the machine): nobody may
 * see it before it is on disk. */
static enum err sync_all(struct opening *o) {
    for (size_t i = 0; i < o->log->segments.count; i++) {
        if (begin_of(o, i) + o->log->segment_bytes <= o->durable_max)
            continue;
        /* Without any (it was written under skip_sync) that would be the whole log. */
        enum err written = o->durable_max > 0 ? write_again(o, i) : OK;
        if (written != OK)
            return written;
        int e = o->log->io->sync(o->log->io_ctx, o->log->segments.items[i].handle);
        if (e < 0)
            return io_trouble(o, "sync", "a segment", e);
    }
    int e = o->log->io->sync_dir(o->log->io_ctx);
    return e < 0 ? io_trouble(o, "sync", "the data directory", e) : OK;
}

/* -- the whole ------------------------------------------------------------------------------- */

/* Under another name first: a segment is never seen before it is whole. */
static enum err begin_new(struct opening *o) {
    struct log *log = o->log;
    char spare[LOG_NAME_BYTES], name[LOG_NAME_BYTES];
    uint64_t number = o->first_segment > 0 ? o->first_segment : 1;
    log_spare_name(spare, 0);
    log_segment_name(name, number);
    int handle = log->io->open(log->io_ctx, spare, true, (int64_t)log->segment_bytes);
    if (handle < 0)
        return io_trouble(o, "make", name, handle);
    segments_add(&log->segments, number, handle);
    int e = log_allocate_first(log, handle);
    if (e < 0)
        (void)log->io->remove(log->io_ctx, spare);
    uint8_t header[SEGMENT_HEADER_BYTES];
    segment_header_put(header, number, log->segment_bytes);
    if (e >= 0)
        e = log->io->write(log->io_ctx, handle, 0, header, sizeof header);
    if (e >= 0)
        e = log->io->sync(log->io_ctx, handle);
    if (e >= 0)
        e = log->io->rename(log->io_ctx, spare, name);
    if (e < 0)
        return io_trouble(o, "write", name, e);
    /* Whoever else keeps the log gets the header with the first frame, so it is written once more. */
    o->findings->end =
        number * log->segment_bytes + (log->copier != NULL ? 0 : SEGMENT_HEADER_BYTES);
    return OK;
}

static enum err read_all(struct opening *o) {
    struct log *log = o->log;
    int e = log->io->list(log->io_ctx, found_file, o);
    if (e < 0)
        return io_trouble(o, "list", "the data directory", e);
    /* A new log has none but number 0 before its first segment (begin_new). */
    for (size_t i = 0; i < o->spares.count && log->segments.count == 0; i++)
        if (o->spares.items[i].number > 0)
            return trouble(
                o, ERR_CORRUPT,
                "all segments are missing: only preallocated files remain; restore them from a backup");
    if (log->segments.count == 0 && (o->end > 0 || known_end(o).position > 0))
        return trouble(o, ERR_CORRUPT, "all segments are missing");
    enum err r = o->repair && log->segments.count == 0 ? remove_spares(o) : OK;
    if (r == OK)
        r = open_segments(o);
    if (r != OK || log->segments.count == 0)
        return r != OK || !o->repair ? r : begin_new(o);
    r = read_header(o, 0);
    if (r == OK)
        drop_segments_behind_end(o);
    if (r == OK)
        r = drop_unwritten_segments(o);
    if (r != OK)
        return r;
    for (size_t i = 1; i < log->segments.count; i++)
        if ((r = read_header(o, i)) != OK)
            return r;
    size_t unread = o->begin > 0 ? o->begin / log->segment_bytes - log_oldest(log) : 0;
    if (unread >= log->segments.count || (o->end > 0 && o->end < o->begin))
        return trouble(o, ERR_CORRUPT, "position %" PRIu64 " is outside the log", o->begin);
    for (size_t i = 0; i < unread; i++)
        log_skip(log, 0);
    bool last = false;
    for (size_t i = unread; i < log->segments.count && !last; i++)
        if ((r = read_segment(o, i, &last)) != OK)
            return r;
    return OK;
}

static enum err open_or_check(const struct log_config *config, bool repair,
                              const struct log_reader *reader, struct log **ret_log,
                              struct log_findings *findings, struct log_trouble *trouble_text) {
    struct log *log = mem_alloc(sizeof *log);
    log->io = config->io;
    log->io_ctx = config->io_ctx;
    log->segment_bytes = (uint64_t)config->segment_bytes;
    log->bytes_max = (uint64_t)config->bytes_max;
    log->skip_sync = config->skip_sync;
    log->copier = config->copier;
    log->confirmed = log->kept = log->batch_kept = UINT64_MAX;
    log->zero_handle = -1;
    damage_table_init(&log->damage);
    *findings = (struct log_findings){0};
    struct opening o = {.log = log,
                        .repair = repair,
                        .begin = config->begin,
                        .durable_max = config->begin,
                        .end = config->end,
                        .first_segment = config->first_segment,
                        .tolerates_damage = config->tolerates_damage,
                        .reader = reader,
                        .findings = findings,
                        .trouble = trouble_text};
    window_init(&o.window, log->io, log->io_ctx);

    enum err e = OK;
    if (repair) {
        int l = log->io->lock(log->io_ctx);
        if (l < 0)
            e = l == -EWOULDBLOCK
                    ? trouble(&o, ERR_LOCKED, "another process is using this data directory")
                    : io_trouble(&o, "lock", "the data directory", l);
    }
    if (e == OK)
        e = read_all(&o);
    if (e == OK && repair)
        e = sync_all(&o);
    if (e == OK && repair)
        e = remove_dropped(&o);
    if (e == OK && log->segments.count > 0) {
        findings->first_segment = log_oldest(log);
        findings->last_segment = log->segments.items[log->segments.count - 1].number;
        findings->begin = findings->first_segment * log->segment_bytes;
    }
    if (e == OK && repair) {
        log->end = log->durable = log->written_end = log->copied_end = findings->end;
        if (log->copier != NULL) {
            log->confirmed = log->end;
            log->kept = log->batch_kept = config->end;
        }
        log->file_count = log->segments.count;
        log->last_segment = log->segments.items[log->segments.count - 1].number;
        e = log_spares_adopt(log, &o.spares);
        if (e != OK)
            e = io_trouble(&o, "make", "a spare segment", -errno);
    }
    window_release(&o.window);
    free(o.spares.items);
    free(o.dropped.items);
    if (e == OK && repair)
        *ret_log = log;
    else
        log_free(log);
    return e;
}

enum err log_open(const struct log_config *config, const struct log_reader *reader,
                  struct log **ret_log, struct log_findings *ret_findings,
                  struct log_trouble *ret_trouble) {
    return open_or_check(config, true, reader, ret_log, ret_findings, ret_trouble);
}

enum err log_check(const struct log_config *config, const struct log_reader *reader,
                   struct log_findings *ret_findings, struct log_trouble *ret_trouble) {
    return open_or_check(config, false, reader, NULL, ret_findings, ret_trouble);
}
