/* A preloaded library. While the file named by SLOW_DISK exists, a sync takes as long as writing the thread's unsynced
 * bytes at SLOW_DISK_MB_PER_SECOND. Reads are not slowed. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static __thread long unsynced_bytes;

ssize_t pwrite64(int fd, const void *p, size_t n, off64_t at) {
    unsynced_bytes += (long)n;
    return syscall(SYS_pwrite64, fd, p, n, at);
}

int fdatasync(int fd) {
    const char *file = getenv("SLOW_DISK"), *rate = getenv("SLOW_DISK_MB_PER_SECOND");
    if (file != NULL && rate != NULL && access(file, F_OK) == 0)
        usleep((useconds_t)(unsynced_bytes / strtol(rate, NULL, 10)));
    unsynced_bytes = 0;
    return (int)syscall(SYS_fdatasync, fd);
}
