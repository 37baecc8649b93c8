/* A preloaded library that imitates a network volume. A read of uncached data takes COLD_DISK_US microseconds, and all threads share
 * 125 MB/s. Each such read by the main thread, which runs the event loop, appends a line to the file COLD_DISK_LOG, as does each of
 * its calls that sync, rename or remove a file. The line has the callers' addresses, for addr2line. The kernel's read-ahead is disabled,
 * because it would load data at no cost. With COLD_DISK_LACKS_NOWAIT, RWF_NOWAIT is refused, as on overlayfs. Each call with that flag
 * appends a byte to the file COLD_DISK_PROBES. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { BYTES_PER_US = 125, FRAMES_MAX = 20 };

static long uncached_bytes(int fd, off64_t at, size_t n) {
    const size_t page = (size_t)getpagesize(), skip = (size_t)at % page;
    char *map = mmap(NULL, skip + n, PROT_READ, MAP_SHARED, fd, at - (off64_t)skip);
    if (map == MAP_FAILED)
        return 0;
    long bytes = 0;
    unsigned char state;
    for (size_t offset = 0; offset < skip + n; offset += page)
        if (mincore(map + offset, page, &state) == 0 && !(state & 1))
            bytes += (long)page;
    munmap(map, skip + n);
    return bytes;
}

static void wait_for_transfer(long bytes) {
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static long busy_until_us;
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    const long now_us = t.tv_sec * 1000000 + t.tv_nsec / 1000;
    pthread_mutex_lock(&mutex);
    busy_until_us = (busy_until_us > now_us ? busy_until_us : now_us) + bytes / BYTES_PER_US;
    const long wait_us = busy_until_us - now_us;
    pthread_mutex_unlock(&mutex);
    const char *latency = getenv("COLD_DISK_US");
    usleep((useconds_t)(wait_us + (latency != NULL ? strtol(latency, NULL, 10) : 0)));
}

static void log_blocking_call(const char *name) {
    const char *path = gettid() == getpid() ? getenv("COLD_DISK_LOG") : NULL;
    FILE *file = path != NULL ? fopen(path, "ae") : NULL;
    if (file == NULL)
        return;
    void *frames[FRAMES_MAX];
    Dl_info module;
    fputs(name, file);
    for (int i = 0, count = backtrace(frames, FRAMES_MAX); i < count; i++)
        if (dladdr(frames[i], &module))
            fprintf(file, " %tx", (char *)frames[i] - (char *)module.dli_fbase);
    fputc('\n', file);
    fclose(file);
}

static void count_probe(void) {
    const char *path = getenv("COLD_DISK_PROBES");
    FILE *file = path != NULL ? fopen(path, "ae") : NULL;
    if (file == NULL)
        return;
    fputc('.', file);
    fclose(file);
}

int fsync(int fd) {
    log_blocking_call(__func__);
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    log_blocking_call(__func__);
    return (int)syscall(SYS_fdatasync, fd);
}

int unlinkat(int dir, const char *name, int flags) {
    log_blocking_call(__func__);
    return (int)syscall(SYS_unlinkat, dir, name, flags);
}

int renameat(int from_dir, const char *from, int to_dir, const char *to) {
    log_blocking_call(__func__);
    return renameat2(from_dir, from, to_dir, to, 0);
}

ssize_t pread64(int fd, void *p, size_t n, off64_t at) {
    const long bytes = uncached_bytes(fd, at, n);
    if (bytes > 0) {
        posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
        log_blocking_call(__func__);
        wait_for_transfer(bytes);
    }
    return syscall(SYS_pread64, fd, p, n, at);
}

/* May return less than was requested, as the real call does. */
ssize_t preadv64v2(int fd, const struct iovec *parts, int count, off64_t at, int flags) {
    (void)count;
    if (!(flags & RWF_NOWAIT))
        return pread64(fd, parts->iov_base, parts->iov_len, at);
    count_probe();
    if (getenv("COLD_DISK_LACKS_NOWAIT") != NULL) {
        errno = EOPNOTSUPP;
        return -1;
    }
    if (uncached_bytes(fd, at, parts->iov_len) == 0)
        return syscall(SYS_pread64, fd, parts->iov_base, parts->iov_len, at);
    errno = EAGAIN;
    return -1;
}
