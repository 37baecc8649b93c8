#include "sim/seeds.h"

#include "base/clock.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

bool seed_passes(void (*run)(const void *ctx), const void *ctx, unsigned seconds_max, char *text,
                 size_t text_bytes) {
    fflush(stdout);
    pid_t child = fork();
    if (child < 0) {
        perror("fork");
        exit(1);
    }
    if (child == 0) {
        setvbuf(stdout, NULL, _IOLBF, 0); /* all is there when an assert fails */
        const struct rlimit limit = {.rlim_cur = seconds_max, .rlim_max = seconds_max + 1};
        setrlimit(RLIMIT_CPU, &limit);
        run(ctx);
        fflush(stdout);
        exit(0); /* not _exit: leaks are looked for here */
    }
    int status;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR)
        ;
    if (status != 0 && text[0] == '\0') {
        if (WIFSIGNALED(status))
            snprintf(text, text_bytes, "ended by signal %d (%s)", WTERMSIG(status),
                     strsignal(WTERMSIG(status)));
        else
            snprintf(text, text_bytes, "ended with code %d", WEXITSTATUS(status));
    }
    return status == 0;
}

uint64_t seed_fresh(void) {
    uint64_t seed;
    if (getentropy(&seed, sizeof seed) != 0)
        seed = (uint64_t)clock_monotonic_us();
    return seed >> 24; /* short enough to be typed */
}

int64_t seeds_worked_us(void) {
    struct rusage used;
    getrusage(RUSAGE_CHILDREN, &used);
    return (int64_t)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) * 1000000 +
           used.ru_utime.tv_usec + used.ru_stime.tv_usec;
}
