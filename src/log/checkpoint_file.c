/* All numbers are little-endian.
 *
 *   header, 80 bytes:        magic[8] u64 format u64 segment_bytes u64 begin u64 end u64 blocks_sum
 *                            u64 anchor_sum u64 identity u64 identity_sum u64 sum (of the 72 before)
 *   block header, 24 bytes:  u64 sum (of the rest of the block) u64 position u32 kind u32 body_bytes
 *
 * `blocks_sum` chains the sums of all blocks. The header is written last. */
#include "log/checkpoint_file.h"
#include "log/known_end.h"
#include "log/log_int.h"
#include "log/record_codec.h"
#include "log/window.h"

#include "base/hash.h"
#include "base/mem.h"

#include <errno.h>
#include <stdlib.h>

#define UNFINISHED_FILE CHECKPOINT_FILE ".new"
#define MAGIC UINT64_C(0x504b43454958494e) /* "NIXIECKP" */
#define HEADER_BYTES 80
#define KIND_PADDING 0 /* u64 first segment, then u32 unused bytes at the end of each segment */
#define TRIM_BYTES ((uint64_t)1024 * 1024)

struct header {
    uint64_t format, segment_bytes, begin, end, blocks_sum, anchor_sum, identity, identity_sum;
};

static void header_put(uint8_t p[static HEADER_BYTES], const struct header *h) {
    struct out o = {p, 0};
    const uint64_t fields[] = {MAGIC,         h->format,   h->segment_bytes,
                               h->begin,      h->end,      h->blocks_sum,
                               h->anchor_sum, h->identity, h->identity_sum};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++)
        put64(&o, fields[i]);
    put64(&o, hash64(span_of(p, o.n), 0));
}

static bool header_get(const uint8_t p[static HEADER_BYTES], struct header *h) {
    struct in in = {.left = span_of(p, HEADER_BYTES)};
    uint64_t magic = get64(&in);
    uint64_t *const fields[] = {&h->format,     &h->segment_bytes, &h->begin,    &h->end,
                                &h->blocks_sum, &h->anchor_sum,    &h->identity, &h->identity_sum};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++)
        *fields[i] = get64(&in);
    return magic == MAGIC && get64(&in) == hash64(span_of(p, HEADER_BYTES - 8), 0) &&
           h->segment_bytes >= LOG_SEGMENT_BYTES_MIN && h->segment_bytes <= UINT32_MAX &&
           h->begin >= h->segment_bytes && h->begin <= h->end;
}

/* -- blocks ---------------------------------------------------------------------------------- */

size_t checkpoint_block_begin(struct buf *out, uint64_t position, uint32_t kind) {
    uint8_t *p = buf_reserve(out, CHECKPOINT_BLOCK_HEADER_BYTES);
    le_put64(p + 8, position);
    le_put32(p + 16, kind);
    out->n += CHECKPOINT_BLOCK_HEADER_BYTES;
    return out->n - CHECKPOINT_BLOCK_HEADER_BYTES;
}

static size_t block_bytes(const uint8_t *p) {
    return CHECKPOINT_BLOCK_HEADER_BYTES + (size_t)le_get32(p + 20);
}

static uint64_t block_sum(const uint8_t *p) {
    return hash64(span_of(p + 8, block_bytes(p) - 8), 0);
}

static uint64_t chain_block(uint64_t sum, const uint8_t *p) {
    return hash64(span_of(p, 8), sum);
}

void checkpoint_block_end(struct buf *out, size_t offset) {
    uint8_t *p = out->p + offset;
    size_t body_bytes = out->n - offset - CHECKPOINT_BLOCK_HEADER_BYTES;
    le_put32(p + 20, (uint32_t)body_bytes);
    le_put64(p, block_sum(p));
    if (body_bytes == 0)
        out->n = offset;
}

/* -- the binding to the log ------------------------------------------------------------------ */

/* Adds the headers of a segment's frames below `end` to *sum. Returns 1 if any has records, else 0, or
 * -errno. */
static int sum_frames(struct window *w, uint64_t segment_begin, uint64_t end, uint64_t *sum) {
    bool has_records = false;
    uint64_t offset = SEGMENT_HEADER_BYTES;
    while (segment_begin + offset < end) {
        const uint8_t *p = window_at(w, offset, FRAME_HEADER_BYTES);
        if (!p)
            return -EIO;
        struct frame_header h = frame_header_get(p);
        if (!frame_header_plausible(&h, segment_begin + offset, w->file_bytes - offset))
            return -EBADMSG;
        *sum = hash64(span_of(p, FRAME_HEADER_BYTES), *sum);
        has_records |= h.kind == FRAME_DATA;
        if (h.kind == FRAME_END)
            break;
        offset += FRAME_HEADER_BYTES + h.body_bytes;
    }
    return has_records;
}

/* The anchor is the log from the start of the last segment with records up to `end`. A frame's header
 * has the checksum of its contents. */
static int sum_anchor(const struct log_io *io, void *io_ctx, const struct header *h,
                      uint64_t *ret_sum) {
    struct window w;
    window_init(&w, io, io_ctx);
    uint64_t sum = 0;
    int found = 0;
    for (uint64_t number = (h->end - 1) / h->segment_bytes; found == 0; number--) {
        int handle = found = log_segment_open(io, io_ctx, number);
        if (handle < 0)
            break;
        window_file(&w, handle, h->segment_bytes);
        found = sum_frames(&w, number * h->segment_bytes, h->end, &sum);
        io->close(io_ctx, handle);
    }
    window_release(&w);
    if (found > 0)
        *ret_sum = sum;
    return found < 0 ? found : 0;
}

/* -ENOENT if compaction has replaced the record. */
static int sum_identity(const struct log_io *io, void *io_ctx, const struct header *h,
                        uint64_t *ret_sum) {
    int handle = log_segment_open(io, io_ctx, h->identity / h->segment_bytes);
    if (handle < 0)
        return handle;
    uint8_t record[RECORD_HEADER_BYTES];
    int e =
        io->read(io_ctx, handle, (int64_t)(h->identity % h->segment_bytes), record, sizeof record);
    io->close(io_ctx, handle);
    if (e == 0)
        *ret_sum = hash64(span_of(record, sizeof record), 0);
    return e;
}

static bool has_same_identity(const struct log_io *io, void *io_ctx, const struct header *h) {
    uint64_t sum;
    int e = sum_identity(io, io_ctx, h, &sum);
    return e == -ENOENT || (e == 0 && sum == h->identity_sum);
}

/* The anchor covers only frame headers, so it misses a loss that begins inside its last frame. The mark
 * after that frame is then missing too. */
static bool reaches_known_end(const struct log_io *io, void *io_ctx, const struct header *h) {
    struct header longer = *h;
    longer.end = known_end_read(io, io_ctx).position;
    uint64_t sum;
    return longer.end <= h->end || sum_anchor(io, io_ctx, &longer, &sum) == 0;
}

static void note_size(void *arg, const char *name, int64_t size) {
    if (strcmp(name, CHECKPOINT_FILE) == 0)
        *(int64_t *)arg = size;
}

/* Negative if there is no checkpoint. */
static int64_t published_bytes(const struct log_io *io, void *io_ctx) {
    int64_t bytes = -1;
    return io->list(io_ctx, note_size, &bytes) < 0 ? -1 : bytes;
}

void checkpoint_remove(const struct log_io *io, void *io_ctx, bool is_all) {
    (void)io->remove(io_ctx, UNFINISHED_FILE);
    if (is_all)
        (void)io->remove(io_ctx, CHECKPOINT_FILE);
}

static bool is_readable_format(uint64_t format) {
    return format >= CHECKPOINT_FORMAT_MIN && format <= CHECKPOINT_FORMAT;
}

uint64_t checkpoint_log_end(const struct log_io *io, void *io_ctx) {
    int handle = io->open(io_ctx, CHECKPOINT_FILE, false, 0);
    if (handle < 0)
        return 0;
    uint8_t p[HEADER_BYTES];
    int e = io->read(io_ctx, handle, 0, p, sizeof p);
    io->close(io_ctx, handle);
    struct header h;
    if (e < 0 || !header_get(p, &h) || !is_readable_format(h.format))
        return 0;
    return has_same_identity(io, io_ctx, &h) ? h.end : 0;
}

/* -- writing --------------------------------------------------------------------------------- */

bool checkpoint_writer_init(struct checkpoint_writer *w, const struct log *log) {
    *w = (struct checkpoint_writer){.io = log->io,
                                    .io_ctx = log->io_ctx,
                                    .segment_bytes = log->segment_bytes,
                                    .handle = -1,
                                    .obsolete_handle = -1};
    return !log->skip_sync;
}

static void close_handle(const struct checkpoint_writer *w, int *handle) {
    if (*handle >= 0)
        w->io->close(w->io_ctx, *handle);
    *handle = -1;
}

void checkpoint_writer_abandon(struct checkpoint_writer *w) {
    if (w->handle >= 0)
        checkpoint_remove(w->io, w->io_ctx, false);
    close_handle(w, &w->handle);
    close_handle(w, &w->obsolete_handle);
}

void checkpoint_writer_start(struct checkpoint_writer *w, const struct log *log, struct buf *out) {
    w->begin = log->end;
    w->bytes = HEADER_BYTES;
    w->sum = 0;
    size_t block = checkpoint_block_begin(out, w->begin, KIND_PADDING);
    struct out o = {buf_reserve(out, 8 + 4 * log->skip_count), 0};
    put64(&o, log_oldest(log));
    for (size_t i = 0; i < log->skip_count; i++)
        put32(&o, log->skips[i]);
    out->n += o.n;
    checkpoint_block_end(out, block);
}

static int write_and_sync(const struct checkpoint_writer *w, uint64_t offset, struct span bytes) {
    int e = w->io->write(w->io_ctx, w->handle, (int64_t)offset, bytes.p, bytes.n);
    return e < 0 ? e : w->io->sync(w->io_ctx, w->handle);
}

int checkpoint_writer_append(struct checkpoint_writer *w, struct span blocks) {
    if (w->handle < 0) {
        checkpoint_remove(w->io, w->io_ctx, false);
        int handle = w->io->open(w->io_ctx, UNFINISHED_FILE, true, 0);
        if (handle < 0)
            return handle;
        w->handle = handle;
    }
    for (size_t at = 0; at < blocks.n; at += block_bytes(blocks.p + at)) {
        if (block_bytes(blocks.p + at) > CHECKPOINT_BLOCK_BYTES_MAX)
            return -EFBIG;
        w->sum = chain_block(w->sum, blocks.p + at);
    }
    w->bytes += blocks.n;
    return write_and_sync(w, w->bytes - blocks.n, blocks);
}

/* With that file, or with none. The old one stays open for checkpoint_writer_trim. */
static int replace_published(struct checkpoint_writer *w, const char *name) {
    int64_t old_bytes = published_bytes(w->io, w->io_ctx);
    if (old_bytes > 0) {
        w->obsolete_handle = w->io->open(w->io_ctx, CHECKPOINT_FILE, false, 0);
        w->obsolete_bytes = (uint64_t)old_bytes;
    }
    int e = name ? w->io->rename(w->io_ctx, name, CHECKPOINT_FILE)
                 : w->io->remove(w->io_ctx, CHECKPOINT_FILE);
    if (e == 0)
        e = w->io->sync_dir(w->io_ctx);
    if (e < 0)
        close_handle(w, &w->obsolete_handle);
    return e;
}

int checkpoint_writer_publish(struct checkpoint_writer *w, uint64_t end, uint64_t identity) {
    struct header h = {.format = CHECKPOINT_FORMAT,
                       .segment_bytes = w->segment_bytes,
                       .begin = w->begin,
                       .end = end,
                       .blocks_sum = w->sum,
                       .identity = identity};
    int e = sum_identity(w->io, w->io_ctx, &h, &h.identity_sum);
    if (e == 0 || e == -ENOENT)
        e = sum_anchor(w->io, w->io_ctx, &h, &h.anchor_sum);
    uint8_t header[HEADER_BYTES];
    header_put(header, &h);
    if (e == 0)
        e = write_and_sync(w, 0, span_of(header, sizeof header));
    if (e < 0)
        return e;
    e = replace_published(w, UNFINISHED_FILE);
    if (e == 0)
        close_handle(w, &w->handle);
    return e;
}

void checkpoint_writer_withdraw(struct checkpoint_writer *w) {
    (void)replace_published(w, NULL);
}

bool checkpoint_writer_trim(struct checkpoint_writer *w) {
    if (w->obsolete_handle < 0)
        return false;
    w->obsolete_bytes -= w->obsolete_bytes < TRIM_BYTES ? w->obsolete_bytes : TRIM_BYTES;
    if (w->obsolete_bytes == 0 ||
        w->io->shrink(w->io_ctx, w->obsolete_handle, (int64_t)w->obsolete_bytes) < 0)
        close_handle(w, &w->obsolete_handle);
    return w->obsolete_handle >= 0;
}

/* -- reading --------------------------------------------------------------------------------- */

struct checkpoint_reader {
    struct window window;
    struct header header;
    uint64_t offset, sum; /* of the next block; of those before it */
    struct buf padding;   /* the body of the first block */
};

bool checkpoint_reader_next(struct checkpoint_reader *r, struct checkpoint_block *ret) {
    const uint8_t *p = window_at(&r->window, r->offset, CHECKPOINT_BLOCK_HEADER_BYTES);
    if (!p || block_bytes(p) > CHECKPOINT_BLOCK_BYTES_MAX)
        return false;
    size_t bytes = block_bytes(p);
    p = window_at(&r->window, r->offset, bytes);
    if (!p || block_bytes(p) != bytes || le_get64(p) != block_sum(p))
        return false;
    r->offset += bytes;
    r->sum = chain_block(r->sum, p);
    *ret = (struct checkpoint_block){
        .position = le_get64(p + 8),
        .kind = le_get32(p + 16),
        .body = span_of(p + CHECKPOINT_BLOCK_HEADER_BYTES, bytes - CHECKPOINT_BLOCK_HEADER_BYTES)};
    return true;
}

bool checkpoint_reader_is_at_end(const struct checkpoint_reader *r) {
    return r->offset == r->window.file_bytes && r->sum == r->header.blocks_sum;
}

/* Leaves the reader after the first block. */
static bool verify_blocks(struct checkpoint_reader *r) {
    struct checkpoint_block block;
    r->offset = HEADER_BYTES;
    if (!checkpoint_reader_next(r, &block) || block.kind != KIND_PADDING || block.body.n < 8)
        return false;
    buf_add_span(&r->padding, block.body);
    const uint64_t offset = r->offset, sum = r->sum;
    while (checkpoint_reader_next(r, &block))
        continue;
    bool is_intact = checkpoint_reader_is_at_end(r);
    r->offset = offset;
    r->sum = sum;
    return is_intact;
}

/* A segment that was copied while a server wrote it lacks its end frame. Missing ones are log_open's
 * concern, and a padding of 0 may be unknown. */
static bool are_segments_complete(const struct checkpoint_reader *r) {
    const struct log_io *io = r->window.io;
    const uint64_t segment_bytes = r->header.segment_bytes;
    struct in in = {.left = buf_span(&r->padding)};
    for (uint64_t number = get64(&in); in.left.n >= 4; number++) {
        uint64_t padding = get32(&in), offset = segment_bytes - padding - FRAME_HEADER_BYTES;
        int handle = padding > 0 ? log_segment_open(io, r->window.io_ctx, number) : -ENOENT;
        if (handle < 0)
            continue;
        uint8_t p[FRAME_HEADER_BYTES] = {0};
        int e = io->read(r->window.io_ctx, handle, (int64_t)offset, p, sizeof p);
        io->close(r->window.io_ctx, handle);
        struct frame_header h = frame_header_get(p);
        if (e < 0 || h.kind != FRAME_END || h.position != number * segment_bytes + offset)
            return false;
    }
    return true;
}

static const char *find_problem(struct checkpoint_reader *r) {
    const struct log_io *io = r->window.io;
    void *io_ctx = r->window.io_ctx;
    const struct header *h = &r->header;
    const uint8_t *p = window_at(&r->window, 0, HEADER_BYTES);
    if (p && le_get64(p) == MAGIC && !is_readable_format(le_get64(p + 8)))
        return "it has another format version";
    if (!p || !header_get(p, &r->header))
        return "it is damaged";
    int handle = log_segment_open(io, io_ctx, h->begin / h->segment_bytes);
    if (handle < 0)
        return "the segment at which it begins no longer exists";
    io->close(io_ctx, handle);
    uint64_t anchor_sum;
    if (!has_same_identity(io, io_ctx, h) || sum_anchor(io, io_ctx, h, &anchor_sum) < 0 ||
        anchor_sum != h->anchor_sum || !reaches_known_end(io, io_ctx, h))
        return "it does not match the log";
    if (!verify_blocks(r))
        return "it is damaged";
    return are_segments_complete(r) ? NULL : "a segment is incomplete";
}

struct checkpoint_reader *checkpoint_reader_new(const struct log_io *io, void *io_ctx,
                                                struct checkpoint_extent *ret_extent,
                                                const char **ret_problem) {
    int64_t bytes = published_bytes(io, io_ctx);
    int handle = bytes < 0 ? -ENOENT : io->open(io_ctx, CHECKPOINT_FILE, false, 0);
    if (handle < 0) {
        *ret_problem = handle == -ENOENT ? NULL : "it cannot be opened";
        return NULL;
    }
    struct checkpoint_reader *r = mem_alloc(sizeof *r);
    buf_init(&r->padding, CHECKPOINT_BLOCK_BYTES_MAX);
    window_init(&r->window, io, io_ctx);
    window_file(&r->window, handle, (uint64_t)bytes);
    *ret_problem = find_problem(r);
    if (*ret_problem) {
        checkpoint_reader_free(r);
        return NULL;
    }
    *ret_extent = (struct checkpoint_extent){r->header.begin, r->header.end, (uint64_t)bytes};
    return r;
}

void checkpoint_reader_free(struct checkpoint_reader *r) {
    if (!r)
        return;
    r->window.io->close(r->window.io_ctx, r->window.handle);
    window_release(&r->window);
    buf_release(&r->padding);
    free(r);
}

void checkpoint_reader_complete_log(const struct checkpoint_reader *r, struct log *log) {
    struct in in = {.left = buf_span(&r->padding)};
    for (uint64_t number = get64(&in); in.left.n >= 4; number++) {
        uint64_t bytes = get32(&in), i = number - log_oldest(log);
        if (i < log->skip_count) {
            log->skipped += bytes - log->skips[i];
            log->skips[i] = bytes;
        }
    }
}
