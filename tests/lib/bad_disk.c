/* A preloaded library. While the file named by BAD_DISK holds "COUNT TEXT", reads that return TEXT fail after COUNT of them have worked. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static atomic_long reads; /* of the text */

static int is_bad(const void *p, size_t n) {
    char rule[256] = "", *text;
    int fd = open(getenv("BAD_DISK"), O_RDONLY);
    if (fd < 0)
        return 0;
    ssize_t length = read(fd, rule, sizeof rule - 1);
    close(fd);
    long count = strtol(rule, &text, 10);
    return length > 0 && memmem(p, n, text + 1, strlen(text + 1)) != NULL && reads++ >= count;
}

ssize_t pread64(int fd, void *p, size_t n, off64_t at) {
    ssize_t result = ((__typeof__(pread64) *)dlsym(RTLD_NEXT, "pread64"))(fd, p, n, at);
    if (result <= 0 || !is_bad(p, (size_t)result))
        return result;
    errno = EIO;
    return -1;
}
