/* The supervised consumer process. It has its own process group, and is killed if the guard dies. Its
 * standard error is copied to the guard's. Main thread only. */
#pragma once

#include "cli/error_output.h"

#include <sys/types.h>

struct child {
    pid_t pid; /* 0: not running */
    int pidfd, stderr_fd;
    struct error_output output;
    /* Set when it has exited. */
    bool has_crashed;
    char status[32]; /* "exit 1", "SIGSEGV" */
};

/* Replaces {topic} and {group} in the arguments, and sets NIXIE_TOPIC and NIXIE_GROUP. Returns 0 or an
 * errno value. */
int child_start(struct child *c, char *const *command, const char *topic, const char *group);
/* Returns true once it has exited, and false after wait_ms. */
bool child_wait(struct child *c, int64_t wait_ms);
/* Sends SIGTERM, and SIGKILL after grace_ms. Does nothing if it is not running. */
void child_stop(struct child *c, int64_t grace_ms);
