/* A preloaded library. For each iteration in which the event loop decompresses data, it appends the number of streams to the file
 * COUNT_INFLATE_LOG. Each stream takes at least 5 ms, so that the result does not depend on the machine. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <zlib.h>

enum { STREAM_US = 5000, KERNEL_SIGSET_BYTES = 8 };

static _Thread_local unsigned streams;

int inflateEnd(z_streamp stream) {
    int (*next)(z_streamp);
    *(void **)&next = dlsym(RTLD_NEXT, "inflateEnd");
    streams++;
    usleep(STREAM_US);
    return next(stream);
}

int epoll_pwait(int fd, struct epoll_event *events, int max, int timeout_ms, const sigset_t *mask) {
    const char *path = streams > 0 ? getenv("COUNT_INFLATE_LOG") : NULL;
    FILE *file = path != NULL ? fopen(path, "ae") : NULL;
    if (file != NULL) {
        fprintf(file, "%u\n", streams);
        fclose(file);
    }
    streams = 0;
    return (int)syscall(SYS_epoll_pwait, fd, events, max, timeout_ms, mask, KERNEL_SIGSET_BYTES);
}

int epoll_wait(int fd, struct epoll_event *events, int max, int timeout_ms) {
    return epoll_pwait(fd, events, max, timeout_ms, NULL);
}
