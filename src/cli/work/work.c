/* nixie work: the command and its loop. */
#include "cli/work/work.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/value_example.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/text.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

/* -- saying ---------------------------------------------------------------------------------- */

static void __attribute__((format(printf, 2, 0)))
say(const struct work *w, const char *format, va_list ap) {
    struct pollfd p = {.fd = STDERR_FILENO, .events = POLLOUT};
    char line[PIPE_BUF];
    int n = snprintf(line, sizeof line, "nixie: %s: ", w->cli->command->name);
    int m = vsnprintf(line + n, sizeof line - (size_t)n - 1, format, ap);
    size_t end = (size_t)n + (m > 0 ? (size_t)m : 0);
    if (end > sizeof line - 2)
        end = sizeof line - 2;
    line[end++] = '\n';
    if (poll(&p, 1, 0) > 0)
        (void)!write(STDERR_FILENO, line, end);
}

void work_say(const struct work *w, const char *format, ...) {
    va_list ap;
    va_start(ap, format);
    say(w, format, ap);
    va_end(ap);
}

void work_note(const struct work *w, const char *format, ...) {
    if (w->cli->quiet)
        return;
    va_list ap;
    va_start(ap, format);
    say(w, format, ap);
    va_end(ap);
}

/* -- the loop -------------------------------------------------------------------------------- */

static bool all_are(const struct work *w, enum task_state state) {
    for (int64_t i = 0; i < w->task_count; i++) {
        if (w->tasks[i].state != state)
            return false;
    }
    return true;
}

static bool any_is(const struct work *w, enum task_state state) {
    for (int64_t i = 0; i < w->task_count; i++) {
        if (w->tasks[i].state == state)
            return true;
    }
    return false;
}

/* The first stop lets children finish, the second ends them, the third kills them. */
static void stop(struct work *w, int64_t now_ms) {
    w->stops++;
    w->grace_until_ms = w->stops == 1 && w->grace_s >= 0 ? now_ms + w->grace_s * 1000 : TIME_NEVER;
    work_talk_turn(w); /* a message that is here already is given back, not left to its lease */
    if (w->stops == 1) {
        work_talk_cancel_poll(w);
        w->hold_until_ms = 0;
        w->reclaim_until_ms = now_ms + WORK_RECLAIM_MS;
    }
    if (w->stops < 3 && !all_are(w, TASK_FREE))
        work_note(w, w->stops == 1
                         ? "stopping after running commands finish; signal again to terminate them"
                         : "terminating running commands and releasing their messages");
    for (int64_t i = 0; w->stops == 1 && i < w->task_count; i++) {
        if (w->tasks[i].state == TASK_RUNNING)
            w->tasks[i].renew_at_ms = now_ms; /* W6 */
    }
    for (int64_t i = 0; w->stops > 1 && i < w->task_count; i++) {
        if (w->tasks[i].state != TASK_RUNNING || w->tasks[i].drain_until_ms != TIME_NEVER)
            continue; /* what has ended has its own result */
        w->tasks[i].is_abandoned = true;
        if (w->stops == 2)
            task_terminate(&w->tasks[i], now_ms);
        else
            task_kill(&w->tasks[i]);
    }
}

static bool is_of_a_task(const struct work *w, pid_t pid) {
    for (int64_t i = 0; i < w->task_count; i++) {
        if (w->tasks[i].pid == pid)
            return true;
    }
    return false;
}

/* As the first process of a container we are given what commands leave behind. A task's own child
 * hides what comes after it until its task reaps it; then this is called again. */
static void reap_strangers(const struct work *w) {
    for (;;) {
        siginfo_t info = {.si_pid = 0};
        if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid == 0 ||
            is_of_a_task(w, info.si_pid))
            return;
        (void)waitid(P_PID, (id_t)info.si_pid, &info, WEXITED | WNOHANG);
    }
}

/* A hangup is no second wish: it comes beside the first signal when a terminal closes, and from
 * systemd's SendSIGHUP. */
static void read_signals(struct work *w, int64_t now_ms) {
    struct signalfd_siginfo info;
    while (read(w->signal_fd, &info, sizeof info) == (ssize_t)sizeof info) {
        if (info.ssi_signo != SIGCHLD && (info.ssi_signo != SIGHUP || w->stops == 0))
            stop(w, now_ms);
    }
    if (now_ms >= w->grace_until_ms)
        stop(w, now_ms);
}

static bool is_finished(const struct work *w, int64_t now_ms) {
    if (w->stops > 1 && w->is_unreachable && !any_is(w, TASK_RUNNING))
        return true; /* asked twice: nobody waits for a server that is gone */
    if (!all_are(w, TASK_FREE) || (w->settle.is_busy && w->settle.item_count > 0))
        return false;
    if (work_is_stopping(w))
        return w->reserved == 0 || now_ms >= w->reclaim_until_ms;
    if (w->is_once && w->taken > 0)
        return true;
    return w->is_until_empty && w->is_empty && w->reserved == 0;
}

/* Whether the queue only seems empty: messages are ready, and its rate lets the next one go in a moment. */
static bool waits_for_rate(const struct work *w) {
    struct remote r;
    remote_init(&r, w->cli);
    remote_begin_queue(&r, w->queue);
    remote_run(&r, "GET", 0);
    const struct json *policy = json_get(r.reply, "policy"), *counts = json_get(r.reply, "counts");
    const struct json *rate = json_get(policy, "max_rate"), *pause = json_get(r.reply, "paused");
    bool is_open = span_equal_str(reply_text(json_get(r.reply, "breaker"), "state"), "open");
    bool is_full =
        reply_number(counts, "processing", 0) >= reply_number(policy, "max_processing", INT64_MAX);
    bool waits = remote_is_success(&r) && rate != NULL && !json_is(rate, JSON_NULL) &&
                 json_is(pause, JSON_NULL) && !is_open && !is_full &&
                 reply_number(counts, "ready", 0) > 0;
    remote_release(&r);
    return waits;
}

/* It has ended, unless the last claim came too early for the queue's rate: then the next one waits. */
static bool has_ended(struct work *w, int64_t now_ms) {
    if (!is_finished(w, now_ms))
        return false;
    if (work_is_stopping(w) || (w->is_once && w->taken > 0) || !waits_for_rate(w))
        return true;
    w->is_empty = false;
    w->is_waiting = true;
    work_talk_start(w, now_ms);
    return false;
}

static void earlier(int64_t *at_ms, int64_t other_ms) {
    if (other_ms < *at_ms)
        *at_ms = other_ms;
}

/* When something is due that no descriptor tells of. */
static int64_t next_ms(const struct work *w, int64_t now_ms) {
    int64_t at_ms = w->grace_until_ms;
    earlier(&at_ms, w->presence_at_ms);
    earlier(&at_ms, work_probe_due_ms(w));
    if (w->reclaim_until_ms > now_ms)
        earlier(&at_ms, w->reclaim_until_ms);
    for (int64_t i = 0; i < w->task_count; i++) {
        const struct task *task = &w->tasks[i];
        earlier(&at_ms, task->limit_at_ms);
        earlier(&at_ms, task->kill_at_ms);
        earlier(&at_ms, task->drain_until_ms);
        earlier(&at_ms, task->told_until_ms);
        earlier(&at_ms, task->long_at_ms);
        earlier(&at_ms, task->again_at_ms);
        if (!w->settle.is_busy && task->renew_at_ms > w->hold_until_ms)
            earlier(&at_ms, task->renew_at_ms);
    }
    if (w->hold_until_ms > now_ms)
        earlier(&at_ms, w->hold_until_ms);
    if (w->claim_hold_until_ms > now_ms)
        earlier(&at_ms, w->claim_hold_until_ms);
    return at_ms;
}

static void watch(struct curl_waitfd *fds, unsigned *n, int fd, short events) {
    if (fd >= 0)
        fds[(*n)++] = (struct curl_waitfd){.fd = fd, .events = events};
}

static void wait_for_something(struct work *w, struct curl_waitfd *fds) {
    int64_t now_ms = clock_monotonic_us() / 1000, at_ms = next_ms(w, now_ms),
            wait_ms = at_ms - now_ms;
    unsigned n = 0;
    watch(fds, &n, w->signal_fd, CURL_WAIT_POLLIN);
    if (w->is_stderr_blocked)
        watch(fds, &n, STDERR_FILENO, CURL_WAIT_POLLOUT);
    for (int64_t i = 0; i < w->task_count; i++) {
        const struct task *task = &w->tasks[i];
        if (task->drain_until_ms == TIME_NEVER)
            watch(fds, &n, task->pidfd, CURL_WAIT_POLLIN);
        watch(fds, &n, task->stdin_fd, CURL_WAIT_POLLOUT);
        if (!w->is_stderr_blocked)
            watch(fds, &n, task->stderr_fd, CURL_WAIT_POLLIN);
    }
    if (wait_ms < 0)
        wait_ms = 0;
    (void)curl_multi_poll(w->multi, fds, n, wait_ms < 60000 ? (int)wait_ms : 60000, NULL);
}

static void loop(struct work *w) {
    struct curl_waitfd *fds = mem_alloc((2 + 3 * (size_t)w->task_count) * sizeof *fds);
    for (;;) {
        int64_t now_ms = clock_monotonic_us() / 1000;
        read_signals(w, now_ms);
        w->is_stderr_blocked = false;
        for (int64_t i = 0; i < w->task_count; i++) {
            struct task *task = &w->tasks[i];
            task_turn(w, task, now_ms);
            if (task->state == TASK_DONE && task->outcome == OUTCOME_LOST) {
                w->lost++;
                w->is_empty = false;
                task_free(task);
            }
        }
        reap_strangers(w);
        work_talk_start(w, now_ms);
        if (has_ended(w, now_ms))
            break;
        wait_for_something(w, fds);
        work_talk_turn(w);
    }
    free(fds);
}

/* -- the end --------------------------------------------------------------------------------- */

static void add_count(struct buf *text, uint64_t n, const char *what) {
    if (n > 0)
        buf_printf(text, ", %llu %s", (unsigned long long)n, what);
}

static int summary(const struct work *w) {
    uint64_t undelivered = 0;
    for (int64_t i = 0; i < w->task_count; i++)
        undelivered += w->tasks[i].state != TASK_FREE;
    struct buf text;
    buf_init(&text, 512);
    buf_printf(&text, "%llu succeeded, %llu failed, %llu dead", (unsigned long long)w->succeeded,
               (unsigned long long)w->failed, (unsigned long long)w->dead);
    add_count(&text, w->released, "released");
    add_count(&text, w->lost, "no longer ours");
    add_count(&text, undelivered, "with a result the server did not get");
    work_note(w, "%s: %.*s", w->queue, (int)text.n, (const char *)text.p);
    buf_release(&text);
    if (undelivered > 0)
        return CLI_UNREACHABLE;
    if (w->failure != 0)
        return w->failure;
    return w->is_once && w->taken == 0 && w->stops == 0 ? CLI_NOT_FOUND : CLI_DONE;
}

/* -- the beginning --------------------------------------------------------------------------- */

static bool can_execute(const char *path) {
    return access(path, X_OK) == 0;
}

/* A mistyped command must not cost every message its retries. */
static bool command_exists(const char *command) {
    const char *path = getenv("PATH");
    if (strchr(command, '/') != NULL)
        return can_execute(command);
    if (path == NULL)
        path = "/bin:/usr/bin";
    for (;;) {
        size_t n = strcspn(path, ":");
        struct buf file;
        buf_init(&file, TEXT_BYTES_MAX);
        buf_printf(&file, "%.*s/%s", n > 0 ? (int)n : 1, n > 0 ? path : ".", command);
        buf_add_byte(&file, '\0');
        bool is_there = can_execute((const char *)file.p);
        buf_release(&file);
        if (is_there || path[n] == '\0')
            return is_there;
        path += n + 1;
    }
}

/* HOST:PID, when nothing better was given. */
static const char *default_worker(char *ret, size_t size) {
    char host[65] = "";
    if (gethostname(host, sizeof host - 1) != 0 || !span_is_utf8(span_str(host)))
        host[0] = '\0';
    (void)snprintf(ret, size, "%s:%ld", host, (long)getpid());
    return ret;
}

static bool generate_process_id(struct work *w) {
    uint8_t bytes[WORK_PROCESS_ID_DIGITS / 2];
    if (getrandom(bytes, sizeof bytes, 0) != sizeof bytes)
        return false;
    for (size_t i = 0; i < sizeof bytes; i++)
        number_put_hex(bytes[i], 2, w->process_id + 2 * i);
    return true;
}

/* So that no pipe of ours becomes a child's 0, 1 or 2 by accident. */
static void open_standard_fds(void) {
    int fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    while (fd >= 0 && fd <= STDERR_FILENO)
        fd = open("/dev/null", O_RDWR);
    if (fd >= 0)
        (void)close(fd);
}

/* As under nohup(1); signalfd would see it all the same. */
static bool hangup_is_ignored(void) {
    struct sigaction action;
    return sigaction(SIGHUP, NULL, &action) == 0 && action.sa_handler == SIG_IGN;
}

/* Starts a process that kills the commands if the worker dies, because their leases would expire and the
 * messages would run twice at once. It reads the tasks from shared memory when `*ret_fd` is closed. The
 * parent-death signal would not reach the children of a command. Returns 0 for the first process of a
 * container, whose death ends all others. */
static pid_t start_watchdog(const struct work *w, int *ret_fd) {
    if (getpid() == 1)
        return 0;
    int fds[2];
    if (pipe2(fds, O_CLOEXEC) != 0)
        return -1;
    const pid_t pid = fork();
    if (pid == 0) {
        (void)setpgid(0, 0);
        (void)dup2(fds[0], STDIN_FILENO);
        closefrom(STDOUT_FILENO);
        for (char byte; read(STDIN_FILENO, &byte, 1) < 0 && errno == EINTR;)
            continue;
        for (int64_t i = 0; i < w->task_count; i++)
            task_kill(&w->tasks[i]);
        _exit(0);
    }
    (void)close(fds[0]);
    *ret_fd = fds[1];
    return pid;
}

static int run(struct work *w) {
    sigset_t watched;
    (void)sigemptyset(&watched);
    (void)sigaddset(&watched, SIGCHLD);
    (void)sigaddset(&watched, SIGTERM);
    (void)sigaddset(&watched, SIGINT);
    if (!hangup_is_ignored())
        (void)sigaddset(&watched, SIGHUP);
    open_standard_fds();
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGCHLD,
                 SIG_DFL); /* who started us may have ignored it: no child could be waited for */
    (void)sigprocmask(SIG_BLOCK, &watched, &w->signals_before);
    w->signal_fd = signalfd(-1, &watched, SFD_CLOEXEC | SFD_NONBLOCK);
    if (w->signal_fd < 0) {
        cli_error(w->cli, "signalfd: %s", strerror(errno));
        return CLI_FAILED;
    }
    const size_t tasks_bytes = (size_t)w->task_count * sizeof *w->tasks;
    w->tasks = mmap(NULL, tasks_bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    int watchdog_fd = -1;
    const pid_t watchdog = w->tasks != MAP_FAILED ? start_watchdog(w, &watchdog_fd) : -1;
    if (watchdog < 0) {
        cli_error(w->cli, "cannot start the watchdog process: %s", strerror(errno));
        return CLI_FAILED;
    }
    for (int64_t i = 0; i < w->task_count; i++)
        task_init(&w->tasks[i]);
    work_talk_init(w);
    loop(w);
    int code = summary(w);
    work_talk_release(w);
    for (int64_t i = 0; i < w->task_count; i++)
        task_release(&w->tasks[i]);
    if (watchdog > 0) {
        (void)close(watchdog_fd);
        (void)waitpid(watchdog, NULL, 0);
    }
    (void)munmap(w->tasks, tasks_bytes);
    (void)close(w->signal_fd);
    return code;
}

static int read_delay(const struct cli *cli, const char *text, int64_t *ret_ms) {
    if (text == NULL || text_milliseconds(text, 0, WORK_RETRY_NOW_DELAY_MAX_MS, ret_ms) == OK)
        return -1;
    return cli_usage_error(cli, "--retry-now-delay %s: must be from 0 to 1h, such as %s", text,
                           value_example(VALUE_FRACTIONAL_TIME, span_str(text), 0,
                                         WORK_RETRY_NOW_DELAY_MAX_MS / 1000.0)
                               .text);
}

static struct work work = {
    .task_count = 1,
    .lease_s = WORK_LEASE_DEFAULT_S,
    .grace_s = -1,
    .grace_until_ms = TIME_NEVER,
};
static const char *delay;

static const struct option_spec options[] = {
    {.name = "jobs",
     .letter = 'j',
     .value = "N",
     .number = &work.task_count,
     .min = 1,
     .max = WORK_TASKS_MAX,
     .help = "run up to N commands concurrently (default 1)"},
    {.name = "once", .flag = &work.is_once, .help = "wait for one message, process it, then exit"},
    {.name = "until-empty",
     .flag = &work.is_until_empty,
     .help = "exit when there is nothing to claim"},
    {.name = "lease",
     .value = "S",
     .seconds = &work.lease_s,
     .min = 1,
     .max = LIMIT_LEASE_SECONDS,
     .help = "lease duration in seconds; renewed after a third has elapsed (default 60)"},
    {.name = "kill-after",
     .value = "S",
     .seconds = &work.kill_after_s,
     .min = 1,
     .max = LIMIT_DELAY_SECONDS,
     .help = "time limit per command; exceeding it fails the message (timeout)"},
    {.name = "grace",
     .value = "S",
     .seconds = &work.grace_s,
     .min = 0,
     .max = LIMIT_DELAY_SECONDS,
     .help = "on shutdown, terminate running commands after S seconds (default: wait for them)"},
    {.name = "retry-now",
     .value = "N",
     .number = &work.retry_now,
     .min = 0,
     .max = WORK_RETRY_NOW_MAX,
     .help = "rerun a failed command up to N times within one attempt"},
    {.name = "retry-now-delay",
     .value = "D",
     .text = &delay,
     .help = "delay between those reruns, such as 200ms or 5s (default 0)"},
    {.name = "worker",
     .value = "NAME",
     .text = &work.worker,
     .max = LIMIT_WORKER,
     .help = "worker name to record in the attempt history (default HOST:PID)"},
    {.name = "worker-version",
     .value = "V",
     .text = &work.worker_version,
     .max = LIMIT_WORKER,
     .help = "worker version to record in the attempt history"},
    OPTION_END,
};

static int run_work(struct cli *cli, char **args) {
    char name[LIMIT_WORKER];
    int code = read_delay(cli, delay, &work.retry_now_delay_ms);
    if (code < 0 && !command_exists(args[1]))
        code = cli_usage_error(cli, "%s: no such program, or it may not be executed", args[1]);
    if (code >= 0)
        return code;
    if (!generate_process_id(&work)) {
        cli_error(cli, "getrandom: %s", strerror(errno));
        return CLI_FAILED;
    }
    work.cli = cli;
    work.queue = args[0];
    work.command = args + 1;
    if (work.worker == NULL)
        work.worker = default_worker(name, sizeof name);
    return run(&work);
}

const struct command work_command = {
    .name = "work",
    .summary = "Run a command for each message",
    .usage = "QUEUE [options] -- COMMAND [ARGUMENT...]",
    .help =
        "The command receives the payload on standard input. Its environment contains NIXIE_ID, NIXIE_QUEUE,\n"
        "NIXIE_ATTEMPT, NIXIE_LEASE, NIXIE_KEY (if set), NIXIE_HEADERS (JSON), and NIXIE_HEADER_NAME for each\n"
        "header. The lease is renewed while it runs. Its exit status determines the outcome:\n"
        "  0                success\n"
        "  65               permanent failure: the message is dead-lettered immediately\n"
        "  other, a signal  failure: the message is retried, or dead-lettered after its last attempt\n"
        "The error class is \"exit N\" or the signal name. The exception in standard error, or else its last\n"
        "line, becomes the error message. Reruns with --retry-now count as a single attempt.\n\n"
        "On SIGTERM or SIGINT the worker stops claiming and waits for running commands; messages that then\n"
        "fail are released without counting a failure. A second signal, or the end of --grace, terminates\n"
        "the commands and releases their messages. A third signal kills them. After a normal shutdown the\n"
        "worker exits with status 0, regardless of message outcomes.\n",
    .examples =
        "  nixie work emails -- ./send-mail\n"
        "  nixie work images -j 4 --kill-after 5m -- convert - -resize 100x100 \"/srv/thumbs/out.png\"\n"
        "  nixie work urls --until-empty -- sh -c 'curl -fsS -o /dev/null \"$(cat)\"'\n",
    .args_min = 2,
    .args_max = -1,
    .takes_queue = true,
    .options = options,
    .run = run_work,
};
