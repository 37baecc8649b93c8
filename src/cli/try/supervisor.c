#include "cli/try/supervisor.h"

#include "base/clock.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { STATUS_NOT_EXECUTED = 127, STATUS_SIGNALED = 128, OPEN_DIRECTORIES_MAX = 8 };

static int shell_status(int status) {
    return WIFEXITED(status) ? WEXITSTATUS(status) : STATUS_SIGNALED + WTERMSIG(status);
}

/* -- in the supervisor ----------------------------------------------------------------------- */

static _Noreturn void execute(const char *path, char *const *argv, char *const *env) {
    sigset_t none;
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    (void)setpgid(0, 0);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    (void)execvpe(path, argv, env);
    (void)dprintf(STDERR_FILENO, "nixie: %s: %s\n", argv[0], strerror(errno));
    _exit(STATUS_NOT_EXECUTED);
}

/* Returns the program's status, or -1 after SIGTERM or the deadline. */
static int await_exit(pid_t program, int64_t deadline_ms) {
    sigset_t signals;
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGCHLD);
    (void)sigaddset(&signals, SIGTERM);
    for (;;) {
        int status;
        for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;)
            if (pid == program)
                return shell_status(status);
        const struct timespec pause = {.tv_nsec = 100 * 1000 * 1000};
        if (clock_awake_ms() >= deadline_ms || sigtimedwait(&signals, NULL, &pause) == SIGTERM)
            return -1;
    }
}

/* Returns true if there was a child that it may signal. */
static bool kill_children(void) {
    bool has_killed = false;
    DIR *processes = opendir("/proc");
    for (const struct dirent *e; processes != NULL && (e = readdir(processes)) != NULL;) {
        const pid_t pid = (pid_t)strtol(e->d_name, NULL, 10);
        /* waitpid fails for any process but a child, and returns 0 while that runs. */
        const pid_t reaped = pid > 0 ? waitpid(pid, NULL, WNOHANG) : -1;
        if (reaped > 0 || (reaped == 0 && kill(pid, SIGKILL) == 0 && waitpid(pid, NULL, 0) > 0))
            has_killed = true;
    }
    if (processes != NULL)
        (void)closedir(processes);
    return has_killed;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *position) {
    (void)st, (void)type, (void)position;
    if (remove(path) != 0)
        (void)dprintf(STDERR_FILENO, "nixie: cannot remove %s: %s\n", path, strerror(errno));
    return 0;
}

static void become_supervisor(int stdout_fd) {
    (void)setsid();
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    (void)dup2(stdout_fd, STDOUT_FILENO);
    (void)dup2(open("/dev/null", O_RDONLY), STDIN_FILENO);
    closefrom(STDERR_FILENO + 1);
}

/* All signals are blocked. `program` is -1 if it was not started. */
static _Noreturn void supervise(const struct supervisor *s, pid_t program) {
    int status = program > 0 ? await_exit(program, INT64_MAX) : STATUS_NOT_EXECUTED;
    if (status < 0 && kill(-program, SIGTERM) == 0)
        status = await_exit(program, clock_awake_ms() + s->grace_ms);
    while (kill_children()) /* each round adopts their children */
        continue;
    if (s->directory != NULL)
        (void)nftw(s->directory, remove_entry, OPEN_DIRECTORIES_MAX, FTW_DEPTH | FTW_PHYS);
    _exit(status < 0 ? STATUS_SIGNALED + SIGKILL : status);
}

/* -- in the parent --------------------------------------------------------------------------- */

bool supervisor_start(struct supervisor *s, const char *path, char *const *argv, char *const *env,
                      int stdout_fd) {
    sigset_t all, previous;
    (void)signal(SIGCHLD, SIG_DFL); /* if it is ignored, children leave no status */
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, &previous);
    const pid_t parent = getpid(), pid = fork();
    if (pid == 0) {
        become_supervisor(stdout_fd);
        const pid_t program = getppid() == parent ? fork() : -1;
        if (program == 0)
            execute(path, argv, env);
        supervise(s, program);
    }
    s->pid = pid > 0 ? pid : 0;
    (void)sigprocmask(SIG_SETMASK, &previous, NULL);
    return pid > 0;
}

static void reap(struct supervisor *s, int options) {
    int status;
    if (s->pid != 0 && waitpid(s->pid, &status, options) > 0) {
        s->pid = 0;
        s->status = shell_status(status);
    }
}

bool supervisor_has_ended(struct supervisor *s) {
    reap(s, WNOHANG);
    return s->pid == 0;
}

void supervisor_stop(struct supervisor *s) {
    if (s->pid != 0)
        (void)kill(s->pid, SIGTERM);
    reap(s, 0);
}
