#include "log/log_repair.h"

#include "base/mem.h"
#include "log/log_int.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* Consecutive verified frames of one segment that wait for a witness. */
struct run {
    struct run *next;
    uint64_t position;
    struct buf bytes;
    bool ends_segment;
};

struct log_repair {
    const struct log_config *files;
    uint64_t segment_bytes;
    bool is_trusted;
    const struct log_range *range, *ranges_end; /* the first that ends after `position` */
    uint64_t position;                          /* of the copy's next frame */
    struct buf input;                           /* from `position` on */
    struct buf local;
    struct run *runs; /* newest first */
    uint64_t run_bytes;
    bool needs_witness;
    struct log_repair_result result;
};

/* -- writing --------------------------------------------------------------------------------- */

/* P3. The log renames a file before it releases the lock, so a name that still exists is safe. */
static int lock_segment(const struct log_config *c, int handle, uint64_t number) {
    const int e = c->io->lock_file != NULL ? c->io->lock_file(c->io_ctx, handle) : 0;
    const int again = e < 0 ? e : log_segment_open(c->io, c->io_ctx, number);
    return again < 0 ? again : c->io->close(c->io_ctx, again);
}

static int write_run(const struct log_repair *r, struct run *run) {
    const struct log_config *c = r->files;
    const uint64_t number = run->position / r->segment_bytes;
    const uint64_t offset = run->position % r->segment_bytes;
    if (run->ends_segment) { /* restores the file's length, and replaces unreadable blocks whole */
        const size_t padding = (size_t)(r->segment_bytes - offset) - run->bytes.n;
        memset(buf_reserve(&run->bytes, padding), 0, padding);
        run->bytes.n += padding;
    }
    const int handle = log_segment_open(c->io, c->io_ctx, number);
    if (handle < 0)
        return handle;
    int e = lock_segment(c, handle, number);
    if (e == 0)
        e = c->io->write(c->io_ctx, handle, (int64_t)offset, run->bytes.p, run->bytes.n);
    if (e == 0)
        e = c->io->sync(c->io_ctx, handle);
    c->io->close(c->io_ctx, handle);
    return e;
}

/* Joins it with the range that it continues. */
static void note_written(struct log_repair *r, struct log_range range) {
    const struct log_range before = {range.begin - 1, range.begin};
    if (range.begin % r->segment_bytes > 0 && log_ranges_overlap(&r->result.written, before))
        range.begin = before.begin;
    log_ranges_add(&r->result.written, range);
}

static void end_runs(struct log_repair *r, bool should_write) {
    while (r->runs != NULL) {
        struct run *run = r->runs;
        const int e = should_write ? write_run(r, run) : -ENOENT;
        if (e == 0)
            note_written(r, (struct log_range){run->position, run->position + run->bytes.n});
        else if (e != -ENOENT) /* otherwise the segment was compacted */
            r->result.error = e;
        r->runs = run->next;
        buf_release(&run->bytes);
        free(run);
    }
    r->run_bytes = 0;
    r->needs_witness = false;
}

static void add_to_run(struct log_repair *r, struct span bytes, uint32_t kind) {
    struct run *run = r->runs;
    if (run == NULL || run->ends_segment || run->position + run->bytes.n != r->position) {
        run = mem_alloc(sizeof *run);
        *run = (struct run){.next = r->runs, .position = r->position, .bytes.max = SIZE_MAX};
        r->runs = run;
    }
    buf_add_span(&run->bytes, bytes);
    run->ends_segment = kind == FRAME_END;
    r->run_bytes += bytes.n;
    r->needs_witness |= kind == FRAME_DATA || kind == FRAME_END;
}

/* -- following the copy ---------------------------------------------------------------------- */

static bool is_in_damage(const struct log_repair *r) {
    return r->range < r->ranges_end && r->range->begin <= r->position;
}

/* Without runs, no witness is needed, and the next damaged range comes next. */
static void move_to(struct log_repair *r, uint64_t position) {
    while (r->range < r->ranges_end && r->range->end <= position)
        r->range++;
    if (r->runs == NULL)
        position = r->range < r->ranges_end ? MAX(position, r->range->begin) : UINT64_MAX;
    r->position = position;
}

/* The copy cannot be followed from here. Continues with the first range that begins at or after `position`. */
static void skip_to(struct log_repair *r, uint64_t position) {
    const bool is_partial = is_in_damage(r) && r->range->begin < r->position;
    end_runs(r, !is_partial && (r->is_trusted || !r->needs_witness));
    while (r->range < r->ranges_end && r->range->begin < position)
        r->range++;
    move_to(r, position);
}

static bool read_local(struct log_repair *r, size_t n) {
    const struct log_config *c = r->files;
    const int handle = log_segment_open(c->io, c->io_ctx, r->position / r->segment_bytes);
    if (handle < 0)
        return false;
    const int e = c->io->read(c->io_ctx, handle, (int64_t)(r->position % r->segment_bytes),
                              buf_reserve(&r->local, n), n);
    c->io->close(c->io_ctx, handle);
    return e == 0;
}

/* P2. A damaged frame is its own witness if its checksum or its body has survived. */
static bool is_witness(struct log_repair *r, struct span frame) {
    if (read_local(r, FRAME_HEADER_BYTES) &&
        frame_header_get(r->local.p).sum == frame_header_get(frame.p).sum)
        return true;
    return read_local(r, frame.n) &&
           memcmp(r->local.p + FRAME_HEADER_BYTES, frame.p + FRAME_HEADER_BYTES,
                  frame.n - FRAME_HEADER_BYTES) == 0;
}

static bool contradicts_log(struct log_repair *r, struct span frame) {
    if (is_in_damage(r))
        return r->position + frame.n > r->range->end;
    return read_local(r, FRAME_HEADER_BYTES) &&
           memcmp(r->local.p, frame.p, FRAME_HEADER_BYTES) != 0;
}

/* Takes a verified frame or segment header. */
static void take_frame(struct log_repair *r, struct span frame) {
    const uint64_t offset = r->position % r->segment_bytes;
    const uint32_t kind = offset > 0 ? frame_header_get(frame.p).kind : 0;
    if (contradicts_log(r, frame)) {
        r->result.has_diverged = true;
        end_runs(r, false);
        skip_to(r, r->position + 1);
        return;
    }
    if (is_in_damage(r))
        add_to_run(r, frame, kind);
    if (kind == FRAME_DATA && is_witness(r, frame))
        end_runs(r, true);
    else if (r->run_bytes > 2 * r->segment_bytes) /* bounds memory; a later repair gets further */
        end_runs(r, r->is_trusted);
    move_to(r, r->position + (kind == FRAME_END ? r->segment_bytes - offset : frame.n));
}

/* `input` begins at `base`. */
static void parse_input(struct log_repair *r, uint64_t base) {
    while (r->position - base < r->input.n) {
        const size_t at = (size_t)(r->position - base);
        const struct span rest = span_of(r->input.p + at, r->input.n - at);
        const uint64_t room = r->segment_bytes - r->position % r->segment_bytes;
        const size_t n = scrub_measure(rest, r->position, room, r->segment_bytes);
        if (n > rest.n)
            break;
        if (n == 0)
            skip_to(r, r->position + 1);
        else
            take_frame(r, span_of(rest.p, n));
    }
    if (r->position > base)
        buf_consume(&r->input, (size_t)MIN(r->position - base, r->input.n));
}

/* -- interface ------------------------------------------------------------------------------- */

struct log_repair *log_repair_new(const struct log_config *files, const struct log_ranges *damage,
                                  bool is_trusted) {
    struct log_repair *r = mem_alloc(sizeof *r);
    *r = (struct log_repair){.files = files,
                             .segment_bytes = (uint64_t)files->segment_bytes,
                             .is_trusted = is_trusted,
                             .range = damage->items,
                             .ranges_end =
                                 damage->count > 0 ? damage->items + damage->count : damage->items,
                             .input.max = SIZE_MAX,
                             .local.max = SIZE_MAX};
    move_to(r, 0);
    return r;
}

uint64_t log_repair_position(const struct log_repair *r) {
    return r->position + r->input.n;
}

void log_repair_add(struct log_repair *r, uint64_t position, struct span bytes) {
    if (position > log_repair_position(r)) {
        buf_clear(&r->input);
        skip_to(r, position);
    }
    const uint64_t known = log_repair_position(r) - position;
    if (known >= bytes.n)
        return;
    buf_add(&r->input, bytes.p + known, bytes.n - (size_t)known);
    parse_input(r, r->position);
}

struct log_repair_result log_repair_finish(struct log_repair *r) {
    skip_to(r, UINT64_MAX);
    const struct log_repair_result result = r->result;
    buf_release(&r->input);
    buf_release(&r->local);
    free(r);
    return result;
}
