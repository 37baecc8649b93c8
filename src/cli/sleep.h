/* A pause between two requests of a command. */
#pragma once

#include <stdint.h>
#include <time.h>

/* A signal ends it early. */
static inline void sleep_ms(int64_t ms) {
    const struct timespec duration = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    if (ms > 0)
        (void)nanosleep(&duration, NULL);
}
