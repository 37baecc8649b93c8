/* Preloaded to interrupt a program at its INTERRUPT_STEP-th change of a directory. With INTERRUPT_BY=exit, the process ends at once.
 * Otherwise, that call fails with ENOSPC. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(name) *)dlsym(RTLD_NEXT, #name))

static bool is_interrupted(void) {
    static long calls;
    if (++calls != strtol(getenv("INTERRUPT_STEP"), NULL, 10))
        return false;
    fputs("test: interrupted\n", stderr);
    if (strcmp(getenv("INTERRUPT_BY"), "exit") == 0)
        _exit(137);
    errno = ENOSPC;
    return true;
}

int renameat(int from_dir, const char *from, int to_dir, const char *to) {
    return is_interrupted() ? -1 : REAL(renameat)(from_dir, from, to_dir, to);
}

int renameat2(int from_dir, const char *from, int to_dir, const char *to, unsigned flags) {
    return is_interrupted() ? -1 : REAL(renameat2)(from_dir, from, to_dir, to, flags);
}

int mkdirat(int dir, const char *name, mode_t mode) {
    return is_interrupted() ? -1 : REAL(mkdirat)(dir, name, mode);
}

int unlinkat(int dir, const char *name, int flags) {
    return is_interrupted() ? -1 : REAL(unlinkat)(dir, name, flags);
}
