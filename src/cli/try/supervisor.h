/* Runs a program so that none of its processes outlives this one, however this one ends. A supervisor process in its own session
 * adopts all descendants of the program, and kills them when the program exits or its parent dies. Main thread only. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

struct supervisor {
    /* Set by the caller. */
    int grace_ms;          /* between SIGTERM and SIGKILL */
    const char *directory; /* removed after the last process has ended; may be NULL */

    volatile pid_t pid; /* 0: not running */
    int status;         /* of the program, as a shell reports it; set once it has ended */
};

/* The program's standard input is empty. Returns false and sets errno if there is no process. */
bool supervisor_start(struct supervisor *s, const char *path, char *const *argv, char *const *env,
                      int stdout_fd);
bool supervisor_has_ended(struct supervisor *s);
/* Returns when the processes and the directory are gone. Safe in a signal handler, and if it is not running. */
void supervisor_stop(struct supervisor *s);
