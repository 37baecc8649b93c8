/* Compacted segments are reused without erasing them, and their old contents never count as data. */
#include "log_rig.h"

#include "log/damaged_log.h"
#include "log/format.h"

enum {
    SEGMENT_BYTES = LOG_SEGMENT_BYTES_MIN,
    DATA_BYTES = 40000,
    WARM_SEGMENTS = 8, /* after these, the initial spares are used up */
};

static struct rig rig, other;

static uint64_t last_segment(void) {
    return log_end(rig.log) / SEGMENT_BYTES;
}

static const uint8_t *file_of(const struct crash_io *d, uint64_t number) {
    int64_t size;
    return crash_io_bytes(d, rig_segment(number), &size);
}

static bool is_reused(const struct crash_io *d, uint64_t number) {
    return le_get64(file_of(d, number) + segment_marker_offset(SEGMENT_BYTES)) == SEGMENT_REUSED;
}

static bool is_zero_from(const uint8_t *file, uint64_t offset) {
    while (offset < SEGMENT_BYTES && file[offset] == 0)
        offset++;
    return offset == SEGMENT_BYTES;
}

/* Commits one record and keeps the log at three segments. */
static enum err step(size_t data_bytes) {
    if (last_segment() >= log_oldest(rig.log) + 2 && log_can_clean(rig.log))
        log_clean_drop(rig.log);
    rig_append(&rig, 1, data_bytes);
    enum err e = rig_try_commit(&rig);
    while (e == OK && log_between_batches(rig.log)) {}
    return e;
}

static void run_until(uint64_t segment) {
    while (last_segment() < segment)
        CHECK(step(DATA_BYTES) == OK);
}

/* Returns a log whose newest segment has one record, followed by old contents. */
static struct crash_io *warm_log(uint64_t seed) {
    struct crash_io *d = rig_on_new_disk(&rig, seed);
    rig_open(&rig);
    run_until(WARM_SEGMENTS);
    CHECK(is_reused(d, last_segment()));
    CHECK(!is_zero_from(file_of(d, last_segment()), SEGMENT_BYTES / 2));
    return d;
}

static void finish(struct crash_io *d) {
    rig_close(&rig);
    crash_io_free(d);
}

static uint64_t created_files, written_bytes;

static int counting_open(void *ctx, const char *name, bool create, int64_t size) {
    created_files += create;
    return crash_io_table.open(ctx, name, create, size);
}

static int counting_write(void *ctx, int handle, int64_t offset, const void *p, size_t n) {
    written_bytes += n;
    return crash_io_table.write(ctx, handle, offset, p, n);
}

static void a_steady_load_creates_no_files_and_writes_once(void) {
    struct log_io io = crash_io_table;
    io.open = counting_open;
    io.write = counting_write;
    struct crash_io *d = crash_io_new(1);
    rig_init(&rig, &io, d, SEGMENT_BYTES);
    rig_open(&rig);
    while (last_segment() < WARM_SEGMENTS) /* small batches, for which new files are zero-filled */
        CHECK(step(24000) == OK);
    created_files = written_bytes = 0;
    while (last_segment() < WARM_SEGMENTS + 20)
        CHECK(step(24000) == OK);
    CHECK_EQ(created_files, 0);
    CHECK(written_bytes < UINT64_C(20) * SEGMENT_BYTES * 115 / 100);
    finish(d);
}

static void old_contents_are_no_torn_tail(void) {
    struct crash_io *d = warm_log(1);
    uint64_t end = log_end(rig.log), number = last_segment();
    rig_close(&rig);
    CHECK(rig_check(&rig) == OK && rig.found.end == end && rig.found.torn_bytes == 0);
    rig_open(&rig);
    CHECK(rig.found.end == end && rig.found.torn_bytes == 0);
    CHECK(rig_saw(&rig, rig.tags[0], rig.next_tag - 1));
    CHECK(is_zero_from(file_of(d, number), end % SEGMENT_BYTES));
    finish(d);
}

static void a_torn_frame_in_a_reused_segment_is_reported(void) {
    struct crash_io *d = warm_log(1);
    uint64_t end = log_end(rig.log);
    CHECK(step(1000) == OK);
    uint64_t torn_bytes = log_end(rig.log) - end;
    crash_io_poke(d, rig_segment(last_segment()), (int64_t)(end % SEGMENT_BYTES) + 600, "torn", 4);
    rig_reopen(&rig);
    CHECK(rig.found.torn_position == end && rig.found.torn_bytes == torn_bytes);
    finish(d);
}

/* A backup copies whole segments, and the files of a cluster's nodes are identical. */
static void a_finished_segment_has_no_old_contents(void) {
    struct crash_io *d = warm_log(1);
    uint64_t end = log_end(rig.log), number = last_segment();
    log_roll(rig.log);
    rig_commit(&rig);
    CHECK(is_zero_from(file_of(d, number), end % SEGMENT_BYTES + FRAME_HEADER_BYTES));
    finish(d);
}

/* Appends a payload with a valid mark for each of the segments that its file might become. */
static void append_imitation(void) {
    enum { MARKS = 16 };
    uint8_t meta[8] = {0}, data[MARKS * FRAME_HEADER_BYTES];
    uint64_t position = log_end(rig.log) + FRAME_HEADER_BYTES + RECORD_HEADER_BYTES + sizeof meta;
    for (size_t i = 0; i < MARKS; i++) {
        uint8_t *p = data + i * FRAME_HEADER_BYTES;
        uint64_t later = position + i * FRAME_HEADER_BYTES + (i + 1) * SEGMENT_BYTES;
        frame_header_put(p, &(struct frame_header){.kind = FRAME_MARK, .position = later});
        (void)frame_seal(p, later);
    }
    const struct span payload = span_of(data, sizeof data);
    log_frame_begin(rig.log, log_record_bytes(sizeof meta, sizeof data));
    log_record_append(rig.log, 7, span_of(meta, sizeof meta), &payload, 1);
    log_frame_end(rig.log);
}

static void a_payload_cannot_become_a_frame(void) {
    struct crash_io *d = warm_log(1);
    for (int i = 0; i < 3; i++)
        CHECK(step(DATA_BYTES) == OK);
    append_imitation();
    while (last_segment() < WARM_SEGMENTS + 16) {
        CHECK(step(DATA_BYTES) == OK);
        rig_on_disk(&other, d);
        CHECK(rig_check(&other) == OK);
        CHECK(other.found.end == log_end(rig.log) && other.found.torn_bytes == 0);
    }
    CHECK(is_reused(d, last_segment())); /* only that one file was given up */
    finish(d);
}

static void an_imitation_is_found_at_every_offset(void) {
    uint8_t bytes[1000];
    const uint64_t position = UINT64_C(5) * SEGMENT_BYTES + 72;
    for (size_t at = 0; at + 16 <= sizeof bytes; at += 8)
        for (uint64_t segment = 4; segment <= 6; segment++) {
            memset(bytes, 0, sizeof bytes);
            le_put32(bytes + at, at % 16 ? FRAME_DATA : FRAME_END);
            le_put64(bytes + at + 8, segment * SEGMENT_BYTES + 72 + at);
            CHECK(has_later_frame_header(span_of(bytes, sizeof bytes), position, SEGMENT_BYTES) ==
                  (segment > 5));
        }
}

/* Covers a change of segment and the recycling of a file. */
static void power_may_fail_at_every_call(void) {
    for (unsigned seed = 1; seed <= 2; seed++)
        for (unsigned call = 1; call <= 40; call++) {
            struct crash_io *d = warm_log(seed * 100 + call);
            crash_io_die_in(d, call);
            uint64_t durable_tag;
            do
                durable_tag = rig.next_tag - 1;
            while (step(DATA_BYTES) == OK && !crash_io_is_dead(d));
            rig_close(&rig);
            crash_io_restart(d, true);
            rig_open(&rig);
            uint64_t last_tag = rig.tags[rig.seen - 1];
            CHECK(last_tag >= durable_tag && rig_saw(&rig, rig.tags[0], last_tag));
            finish(d);
        }
}

static unsigned damages;

static void count_damage(void *ctx, const struct damage *damage) {
    (void)ctx;
    damages += damage->bytes > 0;
}

static void scan_for_salvage(struct crash_io *d) {
    struct damaged_log log;
    const struct log_reader records = rig_reader(&rig);
    const struct damage_reader reader = {records.ctx, records.record, count_damage};
    damages = 0;
    CHECK(damaged_log_open(&log, &crash_io_table, d, NULL) == OK);
    CHECK(damaged_log_scan(&log, &reader) == OK);
    damaged_log_release(&log);
}

static void salvage_ignores_old_contents(void) {
    struct crash_io *d = warm_log(1);
    scan_for_salvage(d);
    CHECK_EQ(damages, 0);
    CHECK(rig_saw(&rig, rig.tags[0], rig.next_tag - 1));
    finish(d);
}

/* Frames of equal size put an intact old frame exactly where the disk lost a write. */
static void salvage_reports_a_lost_write(void) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    const size_t frame_bytes = FRAME_HEADER_BYTES + log_record_bytes(8, DATA_BYTES);
    rig_open(&rig);
    run_until(WARM_SEGMENTS);
    uint64_t offset = log_end(rig.log) % SEGMENT_BYTES + frame_bytes, lost_tag = rig.next_tag + 1;
    uint8_t *old = memcpy(mem_alloc(frame_bytes), file_of(d, WARM_SEGMENTS) + offset, frame_bytes);
    CHECK_EQ(frame_header_get(old).kind, FRAME_DATA);
    for (int i = 0; i < 3; i++)
        CHECK(step(DATA_BYTES) == OK);
    crash_io_poke(d, rig_segment(WARM_SEGMENTS), (int64_t)offset, old, frame_bytes);
    scan_for_salvage(d);
    CHECK_EQ(damages, 1);
    CHECK(rig.tags[rig.seen - 2] == lost_tag - 1 && rig.tags[rig.seen - 1] == lost_tag + 1);
    free(old);
    finish(d);
}

/* Any page of the last batch may still hold intact old records whose frame header was overwritten. */
static void salvage_ignores_old_records_in_a_torn_write(void) {
    enum { PAGE = 4096, RECORDS = 100, RECORD_DATA_BYTES = 400 };
    static uint8_t old[SEGMENT_BYTES], written[SEGMENT_BYTES];
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    while (last_segment() < WARM_SEGMENTS) {
        rig_append(&rig, RECORDS, RECORD_DATA_BYTES);
        CHECK(step(0) == OK);
    }
    uint64_t begin = log_end(rig.log) % SEGMENT_BYTES, durable_tag = rig.next_tag - 1;
    memcpy(old, file_of(d, WARM_SEGMENTS), SEGMENT_BYTES);
    for (int i = 0; i < 2; i++)
        rig_append(&rig, RECORDS, RECORD_DATA_BYTES / 2);
    rig_append(&rig, RECORDS, RECORD_DATA_BYTES);
    rig_commit(&rig);
    CHECK(is_reused(d, WARM_SEGMENTS) && last_segment() == WARM_SEGMENTS);
    memcpy(written, file_of(d, WARM_SEGMENTS), SEGMENT_BYTES);
    for (uint64_t at = begin / PAGE * PAGE; at < log_end(rig.log) % SEGMENT_BYTES; at += PAGE) {
        crash_io_poke(d, rig_segment(WARM_SEGMENTS), (int64_t)at, old + at, PAGE);
        scan_for_salvage(d);
        size_t i = 1;
        while (i < rig.seen && rig.tags[i] > rig.tags[i - 1])
            i++;
        CHECK(damages > 0 && i == rig.seen && rig.tags[i - 1] >= durable_tag);
        crash_io_poke(d, rig_segment(WARM_SEGMENTS), (int64_t)at, written + at, PAGE);
    }
    finish(d);
}

int main(void) {
    RUN(a_steady_load_creates_no_files_and_writes_once);
    RUN(old_contents_are_no_torn_tail);
    RUN(a_torn_frame_in_a_reused_segment_is_reported);
    RUN(a_finished_segment_has_no_old_contents);
    RUN(a_payload_cannot_become_a_frame);
    RUN(an_imitation_is_found_at_every_offset);
    RUN(power_may_fail_at_every_call);
    RUN(salvage_ignores_old_contents);
    RUN(salvage_reports_a_lost_write);
    RUN(salvage_ignores_old_records_in_a_torn_write);
    return check_done();
}
