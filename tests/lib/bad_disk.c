/* A preloaded library. While the file named by BAD_DISK holds "FIRST END ZEROS TEXT", the reads that return TEXT are counted
 * from 0, and those from FIRST up to END fail. If ZEROS is 1, they return zeros instead of an error. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static atomic_long reads; /* of the text */

static int is_bad(const void *p, size_t n, long *ret_zeros) {
    char rule[256] = "", *text;
    int fd = open(getenv("BAD_DISK"), O_RDONLY);
    if (fd < 0)
        return 0;
    ssize_t length = read(fd, rule, sizeof rule - 1);
    close(fd);
    long first = strtol(rule, &text, 10);
    long end = strtol(text, &text, 10);
    *ret_zeros = strtol(text, &text, 10);
    if (length <= 0 || memmem(p, n, text + 1, strlen(text + 1)) == NULL)
        return 0;
    long number = reads++;
    return number >= first && number < end;
}

ssize_t pread64(int fd, void *p, size_t n, off64_t at) {
    ssize_t result = ((__typeof__(pread64) *)dlsym(RTLD_NEXT, "pread64"))(fd, p, n, at);
    long zeros = 0;
    if (result <= 0 || !is_bad(p, (size_t)result, &zeros))
        return result;
    if (zeros) {
        memset(p, 0, (size_t)result);
        return result;
    }
    errno = EIO;
    return -1;
}
