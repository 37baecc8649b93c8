#include "cli/guard/child.h"

#include "base/clock.h"
#include "base/mem.h"
#include "cli/text.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { CHUNK_BYTES = 4096, PIPE_BYTES_MAX = 1 << 20 };

static bool starts_with(const char *text, const char *prefix) {
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static char *substitute(const char *text, const char *topic, const char *group) {
    struct buf out;
    buf_init(&out, TEXT_BYTES_MAX);
    while (*text != '\0') {
        if (starts_with(text, "{topic}")) {
            buf_add_str(&out, topic);
            text += strlen("{topic}");
        } else if (starts_with(text, "{group}")) {
            buf_add_str(&out, group);
            text += strlen("{group}");
        } else {
            buf_add_byte(&out, (uint8_t)*text++);
        }
    }
    buf_add_byte(&out, '\0');
    return (char *)out.p;
}

static size_t strings_count(char *const *strings) {
    size_t n = 0;
    while (strings[n] != NULL)
        n++;
    return n;
}

static void strings_free(char **strings) {
    for (char **s = strings; *s != NULL; s++)
        free(*s);
    free(strings);
}

static char **arguments_new(char *const *command, const char *topic, const char *group) {
    char **argv = mem_alloc((strings_count(command) + 1) * sizeof *argv);
    for (size_t i = 0; command[i] != NULL; i++)
        argv[i] = substitute(command[i], topic, group);
    return argv;
}

/* The consumer does not inherit the guard's admin token. */
static char **environment_new(const char *topic, const char *group) {
    char **env = mem_alloc((strings_count(environ) + 3) * sizeof *env);
    size_t n = 0;
    env[n++] = substitute("NIXIE_TOPIC={topic}", topic, group);
    env[n++] = substitute("NIXIE_GROUP={group}", topic, group);
    for (char **v = environ; *v != NULL; v++) {
        if (!starts_with(*v, "NIXIE_TOPIC=") && !starts_with(*v, "NIXIE_GROUP=") &&
            !starts_with(*v, "NIXIE_TOKEN"))
            env[n++] = mem_strdup(*v);
    }
    return env;
}

static void close_fd(int *fd) {
    if (*fd >= 0)
        (void)close(*fd);
    *fd = -1;
}

/* Uses fork, because posix_spawn cannot set the parent-death signal. */
static int spawn(struct child *c, char **argv, char **env, int stderr_fd) {
    int report[2], error = 0;
    if (pipe2(report, O_CLOEXEC) != 0)
        return errno;
    pid_t parent = getpid(), pid = fork();
    if (pid == 0) {
        (void)signal(SIGPIPE, SIG_DFL);
        (void)close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_CLOEXEC);
        if (setpgid(0, 0) == 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
            dup2(stderr_fd, STDERR_FILENO) >= 0)
            (void)execvpe(argv[0], argv, env);
        error = errno;
        (void)!write(report[1], &error, sizeof error);
        _exit(127);
    }
    if (pid < 0)
        error = errno;
    close_fd(&report[1]);
    (void)!read(report[0], &error, sizeof error); /* end of file after a successful exec */
    close_fd(&report[0]);
    if (error == 0) {
        c->pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
        error = c->pidfd < 0 ? errno : 0;
    }
    if (error == 0) {
        c->pid = pid;
    } else if (pid > 0) {
        (void)kill(pid, SIGKILL);
        (void)waitpid(pid, NULL, 0);
    }
    return error;
}

int child_start(struct child *c, char *const *command, const char *topic, const char *group) {
    int fds[2];
    if (pipe2(fds, O_CLOEXEC) != 0)
        return errno;
    (void)fcntl(fds[0], F_SETFL, O_NONBLOCK);
    error_output_release(&c->output);
    *c = (struct child){.stderr_fd = fds[0]};
    char **argv = arguments_new(command, topic, group), **env = environment_new(topic, group);
    int error = spawn(c, argv, env, fds[1]);
    strings_free(argv);
    strings_free(env);
    close_fd(&fds[1]);
    if (error != 0)
        close_fd(&c->stderr_fd);
    return error;
}

/* Bounded, because a process outside the group may keep writing. */
static void copy_stderr(struct child *c) {
    for (int i = 0; i < PIPE_BYTES_MAX / CHUNK_BYTES && c->stderr_fd >= 0; i++) {
        uint8_t chunk[CHUNK_BYTES];
        ssize_t n = read(c->stderr_fd, chunk, sizeof chunk);
        if (n == 0)
            close_fd(&c->stderr_fd);
        if (n <= 0)
            return;
        (void)!write(STDERR_FILENO, chunk, (size_t)n);
        error_output_add(&c->output, span_of(chunk, (size_t)n));
    }
}

/* Also kills the rest of the process group, which could otherwise keep consuming. */
static void reap(struct child *c) {
    int status = 0;
    (void)kill(-c->pid, SIGKILL);
    (void)waitpid(c->pid, &status, 0);
    copy_stderr(c);
    close_fd(&c->stderr_fd);
    close_fd(&c->pidfd);
    c->pid = 0;
    c->has_crashed = status != 0;
    c->output.is_killed = error_output_is_kill_signal(WIFEXITED(status) ? WEXITSTATUS(status) - 128
                                                                        : WTERMSIG(status));
    if (WIFEXITED(status))
        (void)snprintf(c->status, sizeof c->status, "exit %d", WEXITSTATUS(status));
    else if (sigabbrev_np(WTERMSIG(status)) != NULL)
        (void)snprintf(c->status, sizeof c->status, "SIG%s", sigabbrev_np(WTERMSIG(status)));
    else
        (void)snprintf(c->status, sizeof c->status, "signal %d", WTERMSIG(status));
}

bool child_wait(struct child *c, int64_t wait_ms) {
    int64_t deadline_ms = clock_awake_ms() + wait_ms;
    for (; c->pid != 0 && wait_ms >= 0; wait_ms = deadline_ms - clock_awake_ms() - 1) {
        struct pollfd fds[] = {{.fd = c->pidfd, .events = POLLIN},
                               {.fd = c->stderr_fd, .events = POLLIN}};
        (void)poll(fds, 2, (int)wait_ms);
        if (fds[0].revents != 0)
            reap(c);
        else if (fds[1].revents != 0)
            copy_stderr(c);
    }
    return c->pid == 0;
}

void child_stop(struct child *c, int64_t grace_ms) {
    if (c->pid == 0)
        return;
    (void)kill(-c->pid, SIGTERM);
    if (!child_wait(c, grace_ms))
        reap(c);
}
