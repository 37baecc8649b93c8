#include "app/restore_copy.h"

#include "app/check.h"
#include "app/recover.h"
#include "app/switchover.h"
#include "backup/bounded_io.h"
#include "backup/files.h"
#include "base/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

struct copy {
    int dir;
    const char *path;
    struct staging *to;
    bool has_failed;
};

static bool fail(const struct copy *c, const char *reason) {
    fprintf(stderr, "nixie restore: %s: %s\n", c->path, reason);
    return false;
}

bool is_data_directory(int dir) {
    struct stat st;
    return fstatat(dir, DATA_LOCK_FILE, &st, 0) == 0 && S_ISREG(st.st_mode);
}

static void copy_file(void *ctx, const char *name) {
    struct copy *c = ctx;
    struct stat st;
    if (c->has_failed || !(is_data_file(name) || strcmp(name, DATA_LOCK_FILE) == 0))
        return;
    c->has_failed = fstatat(c->dir, name, &st, 0) != 0
                        ? !fail(c, strerror(errno))
                        : !staging_copy(c->to, c->dir, name, (uint64_t)st.st_size);
}

static bool is_shared(int fd) {
    return flock(fd, LOCK_SH | LOCK_NB) == 0 || errno != EWOULDBLOCK;
}

static bool copy_files(struct copy *c) {
    const int lock = openat(c->dir, DATA_LOCK_FILE, O_RDONLY | O_CLOEXEC);
    if (lock < 0)
        return fail(c, strerror(errno));
    const bool is_stopped = is_shared(c->dir) && is_shared(lock);
    const int e = is_stopped ? directory_visit(c->dir, copy_file, c) : 0;
    close(lock);
    if (!is_stopped)
        return fail(c, "a server is using this directory; stop it first");
    return e < 0 ? fail(c, strerror(-e)) : !c->has_failed;
}

static bool verify(const struct copy *c) {
    const struct log_config config = {.io = bounded_io(),
                                      .io_ctx = c->to->dir,
                                      .segment_bytes = LOG_SEGMENT_BYTES,
                                      .tolerates_damage = true};
    struct engine *engine = staging_new_engine(c->to);
    struct log_findings findings;
    struct log_trouble error;
    const int64_t begin_us = clock_monotonic_us();
    if (recover(engine, &config, NULL, &findings, &error) != OK)
        return fail(c, error.text);
    if (findings.end == 0)
        return fail(c, "there is no log in it");
    return check_report(engine, &findings, clock_monotonic_us() - begin_us, NULL) != CHECK_UNUSABLE;
}

bool restore_copy(int dir, const char *path, struct staging *to) {
    struct copy c = {.dir = dir, .path = path, .to = to};
    if (!copy_files(&c) || !verify(&c) || !staging_replace(to))
        return false;
    printf(
        "restored to %s: a server can start on it, and reissues the ids and lease tokens that came after the copy\n",
        to->path);
    return true;
}
