/* Records that are read piece by piece, whatever the log does meanwhile. */
#include "log_rig.h"

#include <errno.h>

enum { DATA_BYTES = 150000, PART_BYTES = 140001 };

static struct rig rig;

/* The end of the data of that record, in pieces that fit nothing. */
static bool is_right(struct log_part *p, uint64_t tag) {
    static uint8_t whole[DATA_BYTES], got[PART_BYTES];
    rig_fill(whole, sizeof whole, tag);
    size_t done = 0;
    for (size_t n = 1; log_part_left(p) > 0; n = n * 3 + 1) {
        n = n < log_part_left(p) ? n : log_part_left(p);
        CHECK(log_part_read(p, got + done, n));
        done += n;
    }
    return done == sizeof got && memcmp(got, whole + DATA_BYTES - PART_BYTES, sizeof got) == 0;
}

static void one_that_is_on_disk(void) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    uint64_t position = rig_append(&rig, 1, DATA_BYTES);
    rig_commit(&rig);
    struct log_part *p = log_part_new(rig.log, position, PART_BYTES);
    CHECK(is_right(p, 1));
    log_part_free(p);
    rig_close(&rig);
    crash_io_free(d);
}

static void one_that_is_not_yet(void) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    rig_append(&rig, 1, DATA_BYTES);
    uint64_t position = rig_append(&rig, 1, DATA_BYTES); /* in a segment that is not made yet */
    struct log_part *p = log_part_new(rig.log, position, PART_BYTES);
    log_part_free(log_part_new(rig.log, position, PART_BYTES)); /* nobody waited for it */
    rig_commit(&rig);
    log_part_open(rig.log, p);
    CHECK(is_right(p, 2));
    log_part_free(p);
    rig_close(&rig);
    crash_io_free(d);
}

static void one_whose_segment_goes(void) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    uint64_t position = rig_append(&rig, 1, DATA_BYTES);
    rig_commit(&rig);
    struct log_part *p = log_part_new(rig.log, position, PART_BYTES);
    rig_append(&rig, 1, DATA_BYTES);
    rig_commit(&rig);
    log_clean_drop(rig.log);
    rig_append(&rig, 1, 10);
    rig_commit(&rig);
    rig_commit(&rig);
    CHECK_EQ(log_stats(rig.log).segments_removed, 1);
    (void)log_between_batches(rig.log); /* where a removed segment gives its room back */
    CHECK(is_right(p, 1));
    log_part_free(p);
    rig_close(&rig);
    crash_io_free(d);
}

static int open_nothing(void *ctx, const char *name, bool create, int64_t size) {
    (void)ctx, (void)name, (void)create, (void)size;
    return -EMFILE;
}

static void one_without_a_descriptor(void) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    struct log_io io = crash_io_table;
    rig.config.io = &io;
    rig_open(&rig);
    uint64_t position = rig_append(&rig, 1, DATA_BYTES);
    rig_commit(&rig);
    io.open = open_nothing;
    struct log_part *p = log_part_new(rig.log, position, PART_BYTES);
    CHECK(is_right(p, 1));
    log_part_free(p);
    rig_close(&rig);
    crash_io_free(d);
}

/* -- whole records --------------------------------------------------------------------------- */

static bool reads_back(uint64_t position, size_t data_bytes, uint64_t tag) {
    struct buf b;
    buf_init(&b, SIZE_MAX);
    struct span meta, data;
    log_record_read(rig.log, position, log_record_bytes(8, data_bytes), &b, &meta, &data);
    bool ok = data.n == data_bytes && rig_is_record(meta, data) && le_get64(meta.p) == tag;
    buf_release(&b);
    return ok;
}

static void what_was_just_written_is_in_memory(void) {
    enum { BATCHES = 40, BYTES = 300 };
    uint64_t positions[BATCHES];
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    for (size_t i = 0; i < BATCHES; i++) {
        positions[i] = rig_append(&rig, 1, BYTES);
        rig_commit(&rig);
        uint64_t before = crash_io_counts(d).reads;
        CHECK(reads_back(positions[i], BYTES, i + 1));
        CHECK(i == 0 || reads_back(positions[i - 1], BYTES, i));
        CHECK_EQ(crash_io_counts(d).reads, before);
    }
    uint64_t before = crash_io_counts(d).reads;
    for (size_t i = 0; i < BATCHES; i++)
        CHECK(reads_back(positions[i], BYTES, i + 1));
    CHECK(crash_io_counts(d).reads > before); /* it is not kept for ever */
    rig_close(&rig);
    crash_io_free(d);
}

static void one_in_the_frame_that_is_open(void) {
    uint8_t meta[8], data[2][300];
    uint64_t positions[2];
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    (void)rig_append(&rig, 1, 300);
    log_frame_begin(rig.log, 2 * log_record_bytes(8, 300));
    for (uint64_t i = 0; i < 2; i++) {
        le_put64(meta, i + 2);
        rig_fill(data[i], sizeof data[i], i + 2);
        const struct span bytes = span_of(data[i], sizeof data[i]);
        positions[i] = log_record_append(rig.log, 7, span_of(meta, sizeof meta), &bytes, 1);
        CHECK(reads_back(positions[0], 300, 2) && reads_back(positions[i], 300, i + 2));
    }
    log_frame_end(rig.log);
    CHECK(reads_back(positions[0], 300, 2) && reads_back(positions[1], 300, 3));
    rig_close(&rig);
    crash_io_free(d);
}

int main(void) {
    RUN(one_that_is_on_disk);
    RUN(one_that_is_not_yet);
    RUN(one_whose_segment_goes);
    RUN(one_without_a_descriptor);
    RUN(what_was_just_written_is_in_memory);
    RUN(one_in_the_frame_that_is_open);
    return check_done();
}
