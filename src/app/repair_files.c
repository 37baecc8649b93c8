#include "app/repair_files.h"

#include "app/recover.h"
#include "backup/bounded_io.h"
#include "backup/stream.h"
#include "engine/upkeep.h"
#include "log/log_repair.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

struct repairing {
    struct log_config files;
    struct log_repair *repair;
};

static int fail(const char *path, const char *reason) {
    fprintf(stderr, "nixie log repair: %s: %s\n", path, reason);
    return 1;
}

static bool needs_segment(void *ctx, uint64_t segment) {
    const struct repairing *r = ctx;
    return log_repair_position(r->repair) / (uint64_t)r->files.segment_bytes <= segment;
}

static void add_piece(void *ctx, uint64_t segment, uint64_t offset, struct span bytes) {
    const struct repairing *r = ctx;
    if (offset + bytes.n <= (uint64_t)r->files.segment_bytes)
        log_repair_add(r->repair, segment * (uint64_t)r->files.segment_bytes + offset, bytes);
}

static void note_segment(void *arg, const char *name, int64_t size) {
    uint64_t number, *first = arg;
    (void)size;
    if (backup_segment_number(name, &number) && number < *first)
        *first = number;
}

/* Verifies the ranges again, and adds those that are still damaged to `left`. Returns 0 or -errno. */
static int find_remaining(const struct log_config *files, const struct log_ranges *damage,
                          uint64_t durable, struct log_ranges *left) {
    struct scrub scrub = {.files = files};
    struct log_ranges found = {0};
    int e = 0;
    for (size_t i = 0; e == 0 && i < damage->count && damage->items[i].begin < durable; i++)
        e = scrub_range(&scrub, damage->items[i], &found);
    uint64_t first = UINT64_MAX; /* a running server may have compacted some of them */
    if (e == 0)
        e = files->io->list(files->io_ctx, note_segment, &first);
    for (size_t i = 0; e == 0 && i < found.count; i++) {
        const struct log_range r = found.items[i];
        if (r.begin < durable && r.begin / (uint64_t)files->segment_bytes >= first)
            log_ranges_add(left, r);
    }
    scrub_release(&scrub);
    log_ranges_release(&found);
    return e;
}

/* Prints the ranges that do not begin in one of `except`, and returns their number. */
static int print_ranges(const struct log_config *files, const char *label,
                        const struct log_ranges *ranges, const struct log_ranges *except) {
    int count = 0;
    for (size_t i = 0; i < ranges->count; i++) {
        const struct log_range r = ranges->items[i];
        if (log_ranges_overlap(except, (struct log_range){r.begin, r.begin + 1}))
            continue;
        printf("%s: %s\n", label, log_range_text(r, (uint64_t)files->segment_bytes).text);
        count++;
    }
    return count;
}

/* Intact files do not make a complete log: its first or last segment may be missing. Prints the reason and returns true
 * if a server would refuse to start. A directory that is in use is not replayed, because its files keep changing. */
static bool print_refusal(const struct log_config *files, const char *path) {
    const int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return false;
    bool is_refused = false;
    if (flock(dir, LOCK_SH | LOCK_NB) == 0) {
        struct log_config config = *files;
        config.io = bounded_io();
        config.tolerates_damage = true;
        struct engine *e = engine_new(1);
        struct log_findings findings;
        struct log_trouble error;
        is_refused = recover(e, &config, NULL, &findings, &error) == ERR_CORRUPT;
        if (is_refused)
            printf("still damaged: %s\n", error.text);
        engine_free(e);
    }
    close(dir);
    return is_refused;
}

static int repair(struct repairing *r, const struct log_ranges *damage, uint64_t durable,
                  const char *path, const char *backup) {
    const struct backup_stream stream = {.ctx = r, .needs = needs_segment, .piece = add_piece};
    struct backup manifest;
    r->repair = log_repair_new(&r->files, damage, false);
    const char *error = backup_stream_read(backup, &stream, &manifest);
    struct log_repair_result result = log_repair_finish(r->repair);
    struct log_ranges remaining = {0};
    const int e = find_remaining(&r->files, damage, durable, &remaining);
    /* A damaged range may begin with an intact frame, and writing that again repairs nothing. */
    const int repaired = print_ranges(&r->files, "repaired", &result.written, &remaining);
    int left =
        e < 0 ? e : print_ranges(&r->files, "still damaged", &remaining, &(struct log_ranges){0});
    log_ranges_release(&result.written);
    log_ranges_release(&remaining);
    if (left == 0 && print_refusal(&r->files, path))
        left = 1;
    if (left >= 0)
        printf("%d repaired, %d still damaged\n", repaired, left);
    fflush(stdout);
    if (error != NULL)
        return fail(backup, error);
    if (result.error < 0 || left < 0)
        return fail(path, strerror(left < 0 ? -left : -result.error));
    if (left == 0)
        return 0;
    return fail(backup,
                result.has_diverged
                    ? "is a backup of another log, or of another history of this one"
                    : "cannot replace the remaining parts (see docs/operations/damaged-data.md)");
}

int repair_files_run(const char *path, const char *backup) {
    struct log_dir *dir;
    int e = log_dir_open_existing(path, &dir);
    if (e < 0)
        return fail(path, strerror(-e));
    struct repairing r = {.files = {.io = &log_io_posix, .io_ctx = dir}};
    struct log_ranges damage = {0};
    uint64_t durable;
    e = scrub_directory(&r.files, &damage, &durable);
    const int status = e == 0 ? repair(&r, &damage, durable, path, backup)
                              : fail(path, e == -ENOENT ? "there is no log in it" : strerror(-e));
    log_ranges_release(&damage);
    log_dir_free(dir);
    return status;
}
