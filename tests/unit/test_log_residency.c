/* The page cache probe on file systems without RWF_NOWAIT. */
#include "check.h"
#include "log/log_io.h"
#include "log/log_prefetch.h"

#include <dlfcn.h>
#include <errno.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statfs.h>
#include <sys/uio.h>
#include <unistd.h>

enum { MIB = 1024 * 1024, WRITTEN_BYTES = 2 * MIB };

static long file_system; /* 0 while another suite runs */
static int handle;       /* written pages, and then a hole */

#define REAL(function) (__extension__(__typeof__(&function)) dlsym(RTLD_NEXT, #function))

/* These two replace the C library's in the whole unit program, so they forward the calls of other suites. */
ssize_t preadv2(int fd, const struct iovec *parts, int count, off_t offset, int flags) {
    if (file_system == 0)
        return REAL(preadv64v2)(fd, parts, count, offset, flags);
    errno = EOPNOTSUPP;
    return -1;
}

int fstatfs(int fd, struct statfs *ret) {
    if (file_system == 0)
        return REAL(fstatfs64)(fd, (struct statfs64 *)ret);
    *ret = (struct statfs){.f_type = file_system};
    return 0;
}

static bool is_cached_on(long magic, int64_t offset, size_t n) {
    struct log_dir *dir = NULL;
    file_system = magic;
    CHECK(log_dir_look(".", &dir) == 0);
    const bool is_cached = log_io_posix_is_cached(dir, handle, offset, n);
    log_dir_free(dir);
    return is_cached;
}

static void overlayfs_has_the_written_pages_and_not_the_hole(void) {
    for (int i = 0; i < 2; i++) { /* a probe loads nothing */
        CHECK(is_cached_on(OVERLAYFS_SUPER_MAGIC, 0, WRITTEN_BYTES));
        CHECK(is_cached_on(OVERLAYFS_SUPER_MAGIC, WRITTEN_BYTES - 10, 10));
        CHECK(!is_cached_on(OVERLAYFS_SUPER_MAGIC, WRITTEN_BYTES - 10, 11));
        CHECK(!is_cached_on(OVERLAYFS_SUPER_MAGIC, 0, WRITTEN_BYTES + MIB));
    }
}

static void tmpfs_has_everything_and_others_have_nothing(void) {
    CHECK(is_cached_on(TMPFS_MAGIC, WRITTEN_BYTES, 1));
    CHECK(!is_cached_on(NFS_SUPER_MAGIC, 0, 1));
}

static void a_systemd_unit_does_not_call_mincore(void) {
    setenv("INVOCATION_ID", "1", 1);
    CHECK(!is_cached_on(OVERLAYFS_SUPER_MAGIC, 0, WRITTEN_BYTES));
}

int main(void) {
    unsetenv("INVOCATION_ID");
    static const uint8_t bytes[WRITTEN_BYTES];
    FILE *file = tmpfile();
    if (file == NULL)
        return 1;
    handle = fileno(file);
    CHECK(ftruncate(handle, 8 * MIB) == 0 && write(handle, bytes, sizeof bytes) == sizeof bytes);
    RUN(overlayfs_has_the_written_pages_and_not_the_hole);
    RUN(tmpfs_has_everything_and_others_have_nothing);
    RUN(a_systemd_unit_does_not_call_mincore);
    fclose(file);
    return check_done();
}
