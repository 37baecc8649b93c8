/* Preloaded. Once the file $FAULT_FILE exists, the function that $FAULT_IN names commits the fault that $FAULT names. With
 * HUNG_UNWINDER set, backtrace() then never returns. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_armed(void) {
    return access(getenv("FAULT_FILE"), F_OK) == 0;
}

static int recurse(int depth) {
    volatile char frame[256] = {0};
    return depth < 0 ? 0 : recurse(depth + 1) + frame[0];
}

static void fault_in(const char *function) {
    if (strcmp(getenv("FAULT_IN"), function) != 0 || !is_armed())
        return;
    const char *fault = getenv("FAULT");
    if (strcmp(fault, "overflow") == 0)
        recurse(0);
    if (strcmp(fault, "wild call") == 0)
        ((void (*)(void))calloc(1, 64))();
    if (strcmp(fault, "damaged stack") == 0) {
        ((void *volatile *)__builtin_frame_address(0))[1] =
            (void *)0x5ec2e7; /* the return address */
        *(volatile int *)NULL = 0;
    }
    if (strcmp(fault, "null") == 0)
        *(volatile int *)NULL = 0;
    if (strcmp(fault, "stall") == 0) {
        unlink(getenv("FAULT_FILE"));
        usleep(300000);
    }
}

int accept4(int fd, void *address, void *length, int flags) {
    fault_in("accept4");
    return (int)syscall(SYS_accept4, fd, address, length, flags);
}

int fdatasync(int fd) {
    fault_in("fdatasync");
    return (int)syscall(SYS_fdatasync, fd);
}

int backtrace(void **frames, int count) {
    while (getenv("HUNG_UNWINDER") != NULL && is_armed())
        pause();
    return ((__typeof__(backtrace) *)dlsym(RTLD_NEXT, "backtrace"))(frames, count);
}
