/* nixie backup --then: the command that completes a backup, such as its upload. */
#include "cli/backup/targets.h"

#include "base/mem.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define FOLDER_VARIABLE "BACKUP_DIR"

/* Returns 0 or an error number. */
static int run_shell(const char *command, int *ret_status) {
    /* This program ignores SIGPIPE, which a pipeline in the command must not inherit. */
    posix_spawnattr_t attributes;
    int error = posix_spawnattr_init(&attributes);
    if (error != 0)
        return error;
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGPIPE);
    (void)posix_spawnattr_setsigdefault(&attributes, &signals);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
    char shell[] = "sh", option[] = "-c", *text = mem_strdup(command);
    pid_t pid;
    error = posix_spawn(&pid, "/bin/sh", NULL, &attributes,
                        (char *const[]){shell, option, text, NULL}, environ);
    free(text);
    (void)posix_spawnattr_destroy(&attributes);
    while (error == 0 && waitpid(pid, ret_status, 0) < 0)
        error = errno == EINTR ? 0 : errno;
    return error;
}

int backup_run_command(const struct cli *cli, const char *command, const char *path) {
    char *folder = realpath(path, NULL);
    int status = 0;
    const int error = folder == NULL || setenv(FOLDER_VARIABLE, folder, 1) != 0
                          ? errno
                          : run_shell(command, &status);
    free(folder);
    char outcome[128];
    if (error != 0)
        (void)snprintf(outcome, sizeof outcome, "could not be started (%s)", strerror(error));
    else if (WIFSIGNALED(status))
        (void)snprintf(outcome, sizeof outcome, "was killed by signal %d", WTERMSIG(status));
    else if (WEXITSTATUS(status) != 0)
        (void)snprintf(outcome, sizeof outcome, "exited with status %d", WEXITSTATUS(status));
    else
        return -1;
    cli_error(cli,
              "the command of --then %s, so the server does not count this backup; the copy in %s "
              "is complete",
              outcome, path);
    return CLI_FAILED;
}
