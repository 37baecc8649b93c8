/* The scrub finds all damage, and a repair restores exactly the original bytes, or writes nothing. */
#include "log_rig.h"

#include "doctor/live/scrub.h"
#include "log/format.h"
#include "log/log_repair.h"
#include "log/record.h"
#include "service/cluster.h"

#include <errno.h>
#include <sys/param.h>

enum { SEGMENT = LOG_SEGMENT_BYTES_MIN, SEGMENTS = 3, BLOCK = 4096 };

static struct rig rig;
static struct crash_io *original;
static uint64_t end;

/* Logs with the same `fork` have the same bytes before it, and after it the same layout with other contents. */
static struct crash_io *write_log(uint64_t fork) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    for (size_t i = 0; log_end(rig.log) < SEGMENTS * SEGMENT + SEGMENT / 2; i++) {
        rig.next_tag += log_end(rig.log) >= fork ? 1000 : 0;
        rig_append(&rig, 1 + i % 3, i % 17 == 0 ? 20000 : i % 7 * 150);
        if (i % 5 == 0)
            log_mark(rig.log);
        rig_commit(&rig);
    }
    end = log_end(rig.log);
    rig_append(&rig, 1, 10); /* a witness for all that precedes it */
    rig_commit(&rig);
    rig_close(&rig);
    return d;
}

static const uint8_t *bytes_at(const struct crash_io *d, uint64_t position) {
    int64_t size;
    return crash_io_bytes(d, rig_segment(position / SEGMENT), &size) + position % SEGMENT;
}

static void flip(struct crash_io *d, uint64_t position) {
    const uint8_t byte = *bytes_at(d, position) ^ 0x10;
    crash_io_poke(d, rig_segment(position / SEGMENT), (int64_t)(position % SEGMENT), &byte, 1);
}

static void erase(struct crash_io *d, uint64_t position, size_t n) {
    static const uint8_t zeros[SEGMENT];
    crash_io_poke(d, rig_segment(position / SEGMENT), (int64_t)(position % SEGMENT), zeros,
                  MIN(n, SEGMENT - position % SEGMENT));
}

static bool is_same(const struct crash_io *a, const struct crash_io *b) {
    for (uint64_t at = SEGMENT; at < end; at += SEGMENT) {
        if (memcmp(bytes_at(a, at), bytes_at(b, at), SEGMENT) != 0)
            return false;
    }
    return true;
}

static uint64_t next_frame(uint64_t position) {
    if (position % SEGMENT == 0)
        return position + SEGMENT_HEADER_BYTES;
    return position + FRAME_HEADER_BYTES +
           frame_header_get(bytes_at(original, position)).body_bytes;
}

/* The first frame of that kind from `position` on. */
static uint64_t find_frame(uint64_t position, uint32_t kind) {
    uint64_t at = position - position % SEGMENT + SEGMENT_HEADER_BYTES;
    while (at < position || frame_header_get(bytes_at(original, at)).kind != kind)
        at = next_frame(at);
    return at;
}

static struct log_config files_of(struct crash_io *d) {
    return (struct log_config){.io = &crash_io_table, .io_ctx = d, .segment_bytes = SEGMENT};
}

static struct log_ranges find_damage(const struct log_config *files, size_t budget) {
    struct scrub s = {.files = files};
    struct log_ranges found = {0};
    for (scrub_seek(&s, SEGMENT); s.position < end;)
        CHECK_EQ(scrub_step(&s, end, budget, &found), 0);
    scrub_release(&s);
    return found;
}

struct outcome {
    size_t found, written;
    bool has_diverged;
    int error;
};

struct copy {
    const struct crash_io *disk;
    uint64_t end; /* 0: all of it */
    size_t piece; /* 0: one block */
    bool is_trusted;
};

static struct outcome repair_files(const struct log_config *files, struct copy copy) {
    const size_t piece = copy.piece > 0 ? copy.piece : BLOCK;
    const uint64_t stop = copy.end > 0 ? copy.end : next_frame(end);
    struct log_ranges damage = find_damage(files, piece);
    struct log_repair *r = log_repair_new(files, &damage, copy.is_trusted);
    for (uint64_t at = SEGMENT, n; at < stop; at += n) {
        n = MIN(MIN(piece, stop - at), SEGMENT - at % SEGMENT);
        log_repair_add(r, at, span_of(bytes_at(copy.disk, at), (size_t)n));
    }
    struct log_repair_result result = log_repair_finish(r);
    const struct outcome o = {damage.count, result.written.count, result.has_diverged,
                              result.error};
    log_ranges_release(&result.written);
    log_ranges_release(&damage);
    return o;
}

static struct outcome repair(struct crash_io *d, struct copy copy) {
    const struct log_config files = files_of(d);
    return repair_files(&files, copy);
}

static void test_an_intact_log_is_read_once_and_not_written(void) {
    const struct crash_io_counts before = crash_io_counts(original);
    const struct outcome o = repair(original, (struct copy){original, .piece = 64 * 1024});
    const struct crash_io_counts after = crash_io_counts(original);
    CHECK(o.found == 0 && after.changes == before.changes && after.open_files == 0);
    CHECK(after.bytes_read - before.bytes_read < (end - SEGMENT) * 5 / 4);
}

static void test_every_byte_of_headers_and_a_small_frame_counts(void) {
    uint64_t small = find_frame(SEGMENT, FRAME_DATA);
    while (next_frame(small) - small > 200)
        small = find_frame(small + 1, FRAME_DATA);
    const uint64_t frames[] = {2 * SEGMENT, small, find_frame(SEGMENT, FRAME_MARK),
                               find_frame(SEGMENT, FRAME_END)};
    struct crash_io *d = crash_io_copy(original);
    const struct log_config files = files_of(d);
    struct scrub s = {.files = &files};
    for (size_t i = 0; i < 4; i++) {
        for (uint64_t at = frames[i]; at < next_frame(frames[i]); at++) {
            struct log_ranges found = {0};
            flip(d, at);
            CHECK_EQ(scrub_around(&s, (struct log_range){at, at + 1}, end, &found), 0);
            CHECK(found.count == 1 && found.items[0].begin == frames[i] &&
                  found.items[0].end == (i == 3 ? 2 * SEGMENT : next_frame(frames[i])));
            flip(d, at);
            log_ranges_release(&found);
        }
    }
    scrub_release(&s);
    crash_io_free(d);
}

static void test_random_damage_is_repaired_durably(void) {
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct rng rng;
        rng_seed(&rng, seed);
        struct crash_io *d = crash_io_copy(original);
        flip(d, find_frame(SEGMENT + rng_below(&rng, SEGMENT / 2), FRAME_DATA) + seed);
        for (uint64_t i = rng_below(&rng, 4); i > 0; i--) {
            const uint64_t at = SEGMENT + rng_below(&rng, end - SEGMENT);
            const uint64_t n = 1 + rng_below(&rng, 20 * BLOCK);
            erase(d, at, (size_t)MIN(n, end - at));
        }
        if (seed % 10 == 0)
            erase(d, 2 * SEGMENT, SEGMENT);
        const struct outcome o =
            repair(d, (struct copy){original, .piece = 3000 + (size_t)rng_below(&rng, 90000)});
        crash_io_restart(d, true);
        CHECK(o.found > 0 && o.error == 0 && !o.has_diverged);
        CHECK(is_same(d, original));
        crash_io_free(d);
    }
}

static void test_a_file_that_was_cut_short_is_damaged(void) {
    const uint64_t last = find_frame(SEGMENT, FRAME_END) % SEGMENT;
    const int64_t sizes[] = {0, 100000, (int64_t)last + FRAME_HEADER_BYTES};
    for (size_t i = 0; i < 3; i++) {
        struct crash_io *d = crash_io_copy(original);
        crash_io_resize(d, rig_segment(1), sizes[i]);
        const struct log_config files = files_of(d);
        struct log_ranges found = find_damage(&files, SEGMENT);
        CHECK(found.count == 1 && found.items[0].begin < SEGMENT + (uint64_t)sizes[i] + 1 &&
              found.items[0].end == 2 * SEGMENT);
        log_ranges_release(&found);
        crash_io_free(d);
    }
}

/* Repairs a copy of the original with that damage, and checks that nothing is written. */
static struct outcome refuse(uint64_t position, size_t bytes, struct copy copy) {
    struct crash_io *d = crash_io_copy(original);
    erase(d, position, bytes);
    const uint64_t changes = crash_io_counts(d).changes;
    const struct outcome o = repair(d, copy);
    CHECK(o.found > 0 && o.written == 0 && crash_io_counts(d).changes == changes);
    crash_io_free(d);
    return o;
}

static void test_valid_frames_of_another_history_are_refused(void) {
    const uint64_t frame = find_frame(2 * SEGMENT + 50000, FRAME_DATA);
    struct crash_io *forked = write_log(frame);
    CHECK(refuse(frame + 64, 8, (struct copy){.disk = forked}).has_diverged);
    CHECK(refuse(frame, 3 * BLOCK, (struct copy){.disk = forked}).has_diverged);
    CHECK(refuse(frame, 64, (struct copy){forked, .is_trusted = true}).has_diverged);
    (void)refuse(frame, 64, (struct copy){forked, .end = next_frame(frame)});

    struct crash_io *d = crash_io_copy(original); /* the common past is the same log */
    flip(d, SEGMENT + 1000);
    (void)repair(d, (struct copy){.disk = forked});
    CHECK(is_same(d, original));
    crash_io_free(d);
    crash_io_free(forked);
}

static void test_only_a_trusted_copy_needs_no_witness(void) {
    const uint64_t frame = find_frame(2 * SEGMENT + 50000, FRAME_DATA);
    struct copy copy = {original, .end = next_frame(frame)};
    (void)refuse(frame, 64, copy);
    struct crash_io *d = crash_io_copy(original);
    erase(d, frame, 64);
    copy.is_trusted = true;
    CHECK(repair(d, copy).written == 1 && is_same(d, original));
    copy.is_trusted = false;
    flip(d, frame + 24); /* the checksum; the body is the witness */
    CHECK(repair(d, copy).written == 1 && is_same(d, original));
    crash_io_free(d);
}

static void test_damage_in_the_copy_is_skipped(void) {
    const uint64_t frame = find_frame(SEGMENT + 50000, FRAME_DATA);
    struct crash_io *copy = crash_io_copy(original), *d = crash_io_copy(original);
    flip(copy, frame + 70);
    (void)refuse(frame, 8, (struct copy){copy, .is_trusted = true});
    flip(d, frame + 66);
    flip(d, find_frame(frame + 50000, FRAME_DATA) + 66);
    CHECK_EQ(repair(d, (struct copy){.disk = copy}).written, 1);
    flip(d, frame + 66);
    CHECK(is_same(d, original));
    crash_io_free(copy);
    crash_io_free(d);
}

/* -- other file calls ------------------------------------------------------------------------ */

static int read_with_bad_block(void *ctx, int handle, int64_t offset, void *p, size_t n) {
    const bool is_bad = offset < 6 * BLOCK && offset + (int64_t)n > 5 * BLOCK;
    return is_bad ? -EIO : crash_io_table.read(ctx, handle, offset, p, n);
}

static void test_an_unreadable_block_is_covered_whole(void) {
    struct log_io io = crash_io_table;
    struct log_config files = files_of(original);
    io.read_direct = read_with_bad_block;
    files.io = &io;
    struct log_ranges found = find_damage(&files, SEGMENT);
    CHECK_EQ(found.count, SEGMENTS);
    for (size_t i = 0; i < found.count; i++) {
        const struct log_range r = found.items[i];
        CHECK(r.begin % SEGMENT <= 5 * BLOCK && r.end % SEGMENT >= 6 * BLOCK);
        CHECK(r.end - r.begin < SEGMENT / 2);
    }
    log_ranges_release(&found);
}

static int lock_held(void *ctx, int handle) {
    (void)ctx;
    (void)handle;
    return -EWOULDBLOCK;
}

static int lock_after_reuse(void *ctx, int handle) {
    (void)handle;
    return crash_io_table.rename(ctx, rig_segment(1), "reused");
}

static void test_a_file_that_is_being_reused_is_not_written(void) {
    int (*const locks[])(void *, int) = {lock_held, lock_after_reuse};
    for (size_t i = 0; i < 2; i++) {
        struct crash_io *d = crash_io_copy(original);
        struct log_io io = crash_io_table;
        struct log_config files = files_of(d);
        io.lock_file = locks[i];
        files.io = &io;
        flip(d, SEGMENT + 1000);
        const uint64_t writes = crash_io_counts(d).writes;
        CHECK_EQ(repair_files(&files, (struct copy){.disk = original}).written, 0);
        CHECK_EQ(crash_io_counts(d).writes, writes);
        crash_io_free(d);
    }
}

static bool reuses_files(int (*lock_file)(void *ctx, int handle)) {
    struct log_io io = crash_io_table;
    struct crash_io *d = crash_io_new(1);
    io.lock_file = lock_file;
    rig_init(&rig, &io, d, SEGMENT);
    rig_open(&rig);
    while (log_end(rig.log) < 9 * SEGMENT) {
        if (log_end(rig.log) / SEGMENT >= log_oldest(rig.log) + 2 && log_can_clean(rig.log))
            log_clean_drop(rig.log);
        rig_append(&rig, 1, 40000);
        rig_commit(&rig);
        while (log_between_batches(rig.log)) {}
    }
    const uint64_t marker = le_get64(bytes_at(d, 9 * SEGMENT + segment_marker_offset(SEGMENT)));
    rig_close(&rig);
    crash_io_free(d);
    return marker == SEGMENT_REUSED;
}

static void test_a_file_that_is_being_repaired_is_not_reused(void) {
    CHECK(reuses_files(NULL));
    CHECK(!reuses_files(lock_held));
}

static void test_a_failed_sync_is_no_repair(void) {
    struct crash_io *d = crash_io_copy(original);
    flip(d, SEGMENT + 1000);
    crash_io_fail(d, CRASH_SYNC, 0, 1, EIO);
    const struct outcome o = repair(d, (struct copy){.disk = original});
    CHECK(o.written == 0 && o.error == -EIO);
    crash_io_free(d);
}

/* -- reporting ------------------------------------------------------------------------------- */

static void test_only_damaged_data_is_not_structural(void) {
    const struct span text = span_str("12345678");
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    const uint64_t begin = log_end(rig.log);
    log_frame_begin(rig.log, log_record_bytes(8, 8));
    log_record_append(rig.log, RECORD_MESSAGE, text, &text, 1);
    log_frame_end(rig.log);
    rig_commit(&rig);
    const struct log_range frame = {begin, log_end(rig.log)};
    struct scrub s = {.files = &rig.config};
    for (uint64_t at = frame.begin; at < frame.end; at++) {
        flip(d, at);
        CHECK_EQ(scrub_is_structural(&s, frame), at < frame.end - text.n);
        flip(d, at);
    }
    scrub_release(&s);
    rig_close(&rig);
    crash_io_free(d);
}

static void count_finding(void *ctx, const struct finding *f) {
    *(int *)ctx += strcmp(f->code, "D114") == 0;
}

static int stale_findings(bool is_on, int64_t days) {
    int count = 0;
    scrub_findings(&(struct scrub_status){.is_on = is_on, .age_ms = days * 86400 * 1000},
                   count_finding, &count);
    return count;
}

static void test_the_doctor_reports_a_stale_scrub(void) {
    CHECK_EQ(stale_findings(true, 7), 0);
    CHECK_EQ(stale_findings(true, 8), 1);
    CHECK_EQ(stale_findings(false, 8), 0);
}

static void note_code(void *ctx, const struct finding *f) {
    *(const char **)ctx = f->code;
}

static void test_the_doctor_reports_damage_on_a_standby(void) {
    static struct cluster_view view = {.name = "b"};
    const char *code = "";
    scrub_findings_of_node(&view, note_code, (void *)&code);
    CHECK(code[0] == '\0');
    view.scrub.damaged = 1;
    scrub_findings_of_node(&view, note_code, (void *)&code);
    CHECK(strcmp(code, "D115") == 0);
}

int main(void) {
    original = write_log(UINT64_MAX);
    RUN(test_an_intact_log_is_read_once_and_not_written);
    RUN(test_every_byte_of_headers_and_a_small_frame_counts);
    RUN(test_random_damage_is_repaired_durably);
    RUN(test_a_file_that_was_cut_short_is_damaged);
    RUN(test_valid_frames_of_another_history_are_refused);
    RUN(test_only_a_trusted_copy_needs_no_witness);
    RUN(test_damage_in_the_copy_is_skipped);
    RUN(test_an_unreadable_block_is_covered_whole);
    RUN(test_a_file_that_is_being_reused_is_not_written);
    RUN(test_a_file_that_is_being_repaired_is_not_reused);
    RUN(test_a_failed_sync_is_no_repair);
    RUN(test_only_damaged_data_is_not_structural);
    RUN(test_the_doctor_reports_a_stale_scrub);
    RUN(test_the_doctor_reports_damage_on_a_standby);
    crash_io_free(original);
    return check_done();
}
