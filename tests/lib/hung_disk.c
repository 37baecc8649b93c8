/* A preloaded library. While the file named by HUNG_DISK exists, it blocks every call whose name is in that file. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

static int is_blocked(const char *name) {
    char names[256] = "";
    int fd = open(getenv("HUNG_DISK"), O_RDONLY);
    if (fd < 0)
        return 0;
    ssize_t n = read(fd, names, sizeof names - 1);
    close(fd);
    return n > 0 && strstr(names, name) != NULL;
}

#define BLOCKING(type, name, parameters, arguments)                                                \
    type name parameters {                                                                         \
        while (is_blocked(#name))                                                                  \
            usleep(20000);                                                                         \
        return ((__typeof__(name) *)dlsym(RTLD_NEXT, #name))arguments;                             \
    }

BLOCKING(int, fdatasync, (int fd), (fd))
BLOCKING(ssize_t, pwrite64, (int fd, const void *p, size_t n, off64_t at), (fd, p, n, at))
BLOCKING(ssize_t, pread64, (int fd, void *p, size_t n, off64_t at), (fd, p, n, at))
BLOCKING(int, statvfs64, (const char *path, struct statvfs64 *ret), (path, ret))
