/* Preloaded. A lookup of hung.test creates the file $HUNG_LOOKUP, and fails once the test has deleted it. It sends no query. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **ret) {
    const char *path = getenv("HUNG_LOOKUP");
    if (path == NULL || name == NULL || strcmp(name, "hung.test") != 0) {
        __typeof__(getaddrinfo) *real;
        *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
        return real(name, service, hints, ret);
    }
    prctl(PR_SET_NAME, "hung-lookup");
    close(creat(path, 0600));
    while (access(path, F_OK) == 0)
        usleep(10000);
    return EAI_AGAIN;
}
