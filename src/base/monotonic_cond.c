#include "base/monotonic_cond.h"

#include <time.h>

void monotonic_cond_init(pthread_cond_t *cond) {
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(cond, &attributes);
    pthread_condattr_destroy(&attributes);
}

void monotonic_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex, int64_t ms) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    const int64_t ns = now.tv_nsec + ms * 1000000;
    const struct timespec until = {.tv_sec = now.tv_sec + ns / 1000000000,
                                   .tv_nsec = ns % 1000000000};
    pthread_cond_timedwait(cond, mutex, &until);
}
