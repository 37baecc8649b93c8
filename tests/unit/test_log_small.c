/* What a log that holds little takes on the disk, and that its reserve is there when it is needed. */
#include "log_rig.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define SEGMENT ((int64_t)LOG_SEGMENT_BYTES_MIN)

static struct rig rig;
static char path[] = "/tmp/nixie-test-small-XXXXXX";

static void look(void) {
    log_look_for_room(rig.log);
    rig_commit(&rig);
}

static void zero_all(void) {
    while (log_between_batches(rig.log))
        ;
}

static void a_new_one_takes_little(void) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    CHECK(crash_io_counts(d).bytes <= SEGMENT / 16);
    rig_append(&rig, 3, 100);
    rig_commit(&rig);
    zero_all();
    CHECK(crash_io_counts(d).bytes <= SEGMENT / 16);
    rig_reopen(&rig);
    CHECK(rig_saw(&rig, 1, 3));
    CHECK(crash_io_counts(d).bytes <= SEGMENT / 16);
    rig_close(&rig);
    crash_io_free(d);
}

/* Its segment, and three more to go on, settle and clean with. */
static void one_that_grows_takes_its_reserve(void) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    rig_append(&rig, 1, SEGMENT / 50);
    rig_commit(&rig);
    CHECK_EQ(crash_io_counts(d).bytes, 4 * SEGMENT);
    rig_append(&rig, 1, 1000);
    rig_commit(&rig);
    zero_all(); /* behind what was written */
    for (int i = 0; i < 400; i++) {
        rig_append(&rig, 1, 1000);
        rig_commit(&rig);
        (void)log_between_batches(rig.log);
    }
    rig_reopen(&rig);
    CHECK(rig_saw(&rig, 1, 402));
    CHECK(rig.found.last_segment == 2);
    CHECK_EQ(crash_io_counts(d).bytes, 5 * SEGMENT);
    rig_close(&rig);
    crash_io_free(d);
}

/* Others fill the disk while it is idle: it sees that in time, and settling goes on when nothing is left. */
static void the_reserve_is_taken_before_the_disk_is_full(void) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    rig_append(&rig, 1, 100);
    rig_commit(&rig);
    crash_io_capacity(d, 17 * SEGMENT);
    look();
    CHECK(crash_io_counts(d).bytes <= SEGMENT / 16);
    crash_io_capacity(d, 15 * SEGMENT);
    look();
    CHECK_EQ(crash_io_counts(d).bytes, 4 * SEGMENT);
    crash_io_capacity(d, 4 * SEGMENT);
    look();
    size_t n = 0;
    for (; log_has_room(rig.log, LOG_USE_ACCEPT, 1000) && n < 1000; n++) {
        rig_append(&rig, 1, 1000);
        rig_commit(&rig);
    }
    CHECK(log_stats(rig.log).full);
    for (n = 0; log_has_room(rig.log, LOG_USE_SETTLE, 1000) && n < 1000; n++) {
        rig_append(&rig, 1, 1000);
        rig_commit(&rig);
    }
    CHECK(n > 200 && n < 1000);
    rig_close(&rig);
    crash_io_free(d);
}

static void a_small_disk_gives_it_at_once(void) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    crash_io_capacity(d, 10 * SEGMENT);
    rig_open(&rig);
    CHECK_EQ(crash_io_counts(d).bytes, 4 * SEGMENT);
    rig_close(&rig);
    crash_io_free(d);

    d = rig_on_new_disk(&rig, 1);
    crash_io_capacity(d, SEGMENT / 2);
    CHECK(rig_try_open(&rig) == ERR_IO);
    CHECK_EQ(crash_io_counts(d).bytes, 0);
    crash_io_free(d);
}

/* Filled between two looks: what was not acknowledged waits for room, and nothing is lost. */
static void a_disk_that_fills_up_at_once(void) {
    struct crash_io *d = rig_on_new_disk(&rig, 1);
    rig_open(&rig);
    rig_append(&rig, 1, 100);
    rig_commit(&rig);
    crash_io_capacity(d, crash_io_counts(d).bytes);
    rig_append(&rig, 1, SEGMENT / 2);
    CHECK(rig_try_commit(&rig) == ERR_DISK_FULL);
    CHECK(log_stats(rig.log).full);
    crash_io_capacity(d, 0);
    CHECK(log_batch_write(rig.log) == OK);
    log_batch_done(rig.log);
    CHECK(!log_stats(rig.log).full);
    rig_reopen(&rig);
    CHECK(rig_saw(&rig, 1, 2));
    rig_close(&rig);
    crash_io_free(d);
}

static void removing_file(void *arg, const char *name, int64_t size) {
    (void)size;
    log_io_posix.remove(arg, name);
}

static void adding_blocks(void *arg, const char *name, int64_t size) {
    (void)size;
    struct stat st;
    char file[300];
    snprintf(file, sizeof file, "%s/%s", path, name);
    CHECK(stat(file, &st) == 0);
    *(int64_t *)arg += (int64_t)st.st_blocks * 512;
}

static void real_files_too(void) {
    CHECK(mkdtemp(path));
    struct log_dir *dir;
    CHECK(log_dir_open(path, &dir) == 0);
    rig_init(&rig, &log_io_posix, dir, LOG_SEGMENT_BYTES);
    rig_open(&rig);
    int64_t taken = 0;
    log_io_posix.list(dir, adding_blocks, &taken);
    if (log_io_posix.room(dir) > 20 * (int64_t)LOG_SEGMENT_BYTES)
        CHECK(taken < 6 * 1024 * 1024);
    rig_close(&rig);
    log_io_posix.list(dir, removing_file, dir);
    log_dir_free(dir);
    CHECK(rmdir(path) == 0);
}

static void zero_fill_pauses_during_bulk_writes(void) {
    struct crash_io *d = crash_io_new(1);
    rig_init(&rig, &crash_io_table, d, 16 * SEGMENT);
    rig_open(&rig);
    rig_append(&rig, 100, 22000);
    rig_commit(&rig);
    CHECK(!log_between_batches(rig.log));
    for (int batch = 1; batch <= 40; batch++) {
        log_force_mark(rig.log);
        rig_commit(&rig);
        if (batch == 1 || batch == 40) /* one small batch does not end the pause */
            CHECK(log_between_batches(rig.log) == (batch == 40));
    }
    zero_all();
    rig_reopen(&rig);
    CHECK(rig_saw(&rig, 1, 100));
    rig_close(&rig);
    crash_io_free(d);
}

int main(void) {
    RUN(a_new_one_takes_little);
    RUN(one_that_grows_takes_its_reserve);
    RUN(the_reserve_is_taken_before_the_disk_is_full);
    RUN(a_small_disk_gives_it_at_once);
    RUN(a_disk_that_fills_up_at_once);
    RUN(real_files_too);
    RUN(zero_fill_pauses_during_bulk_writes);
    return check_done();
}
