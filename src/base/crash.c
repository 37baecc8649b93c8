/* 1. The signal handlers take no lock and allocate nothing. crash_install prepares what would need either.
 * 2. The unwinder is the exception: it may wait for the loader's lock, or fault on a damaged stack. The alarm ends a wait, and
 *    after a fault the handler runs again and logs the frames that were found.
 * 3. The process dies of the first signal, whatever follows it. */
#include "base/crash.h"

#include "base/commit.h"
#include "base/loaded_code.h"
#include "base/log_output.h"

#include <execinfo.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

enum {
    REPORT_SECONDS_MAX = 5,
    FRAMES_MAX = 64,
    SIGNAL_STACK_BYTES = 128 * 1024, /* only the pages that a handler uses take memory */
    THREAD_NAME_SIZE = 16,
    EXIT_SIGNAL_BASE = 128,
};

static const struct fatal_signal {
    int number;
    const char *name;
} fatal_signals[] = {
    {SIGSEGV, "SIGSEGV"}, {SIGBUS, "SIGBUS"},   {SIGFPE, "SIGFPE"},
    {SIGILL, "SIGILL"},   {SIGABRT, "SIGABRT"},
};
enum { FATAL_SIGNAL_COUNT = sizeof fatal_signals / sizeof *fatal_signals };

static bool is_installed;
static pthread_key_t signal_stack_key;

static _Thread_local struct assertion {
    const char *expression, *file;
    unsigned line;
} failed_assertion;

static struct {
    _Atomic pid_t thread; /* that writes the report */
    atomic_int signal;
    atomic_bool is_unwinding;
    const void *trampoline; /* the last frame of the handler itself */
    void *frames[FRAMES_MAX];
} report;

/* -- the report ------------------------------------------------------------------------------ */

static void log_crash_line(const char *message, const struct log_field *fields, size_t count) {
    log_output(&(struct log_line){
        .level = "fatal", .message = message, .fields = fields, .field_count = count});
}

static const char *signal_name(int number) {
    size_t i = 0;
    while (fatal_signals[i].number != number)
        i++;
    return fatal_signals[i].name;
}

static void log_heading(int number) {
    /* The main thread keeps the program's name, by which ps and pkill find the process. */
    char thread[THREAD_NAME_SIZE] = "loop";
    if (gettid() != getpid())
        (void)prctl(PR_GET_NAME, thread);
    const struct log_field fields[] = {
        {.name = "signal", .text = span_str(signal_name(number))},
        {.name = "thread", .text = span_str(thread)},
        {.name = "version", .text = span_str(NIXIE_VERSION)},
        {.name = "commit", .text = span_str(build_commit)},
        {.name = "build_id", .text = span_str(loaded_code_build_id())},
    };
    log_crash_line("crashed", fields, sizeof fields / sizeof *fields);
}

static void log_assertion(const struct assertion *a) {
    const struct log_field fields[] = {
        {.name = "file", .text = span_str(a->file)},
        {.name = "line", .number = a->line},
        {.name = "expression", .text = span_str(a->expression)},
    };
    log_crash_line("assertion failed", fields, sizeof fields / sizeof *fields);
}

/* The count of frames is not known after a fault in the unwinder, so unused entries are recognized by NULL. */
static void log_stack(void) {
    size_t first = 0, end = FRAMES_MAX;
    while (end > 0 && report.frames[end - 1] == NULL)
        end--;
    while (first < end && report.frames[first++] != report.trampoline)
        continue;
    for (size_t i = first; i < end; i++) {
        /* All but the first are return addresses, which may already belong to the next line or function. */
        const uintptr_t address = (uintptr_t)report.frames[i] - (i > first);
        char text[LOADED_CODE_TEXT_SIZE];
        const struct log_field frame = {.name = "frame",
                                        .text = loaded_code_describe(address, text)};
        log_crash_line("stack", &frame, 1);
    }
}

/* -- the handlers ---------------------------------------------------------------------------- */

static void unblock(int number) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

/* Returns only in the first process of a container, where the kernel ignores a raised signal that has no handler. */
static void raise_first_signal(void) {
    (void)signal(report.signal, SIG_DFL);
    unblock(report.signal);
    (void)raise(report.signal);
}

static _Noreturn void die(void) {
    raise_first_signal();
    _exit(EXIT_SIGNAL_BASE + report.signal);
}

static void on_alarm(int number) {
    (void)number;
    die();
}

static void start_alarm(void) {
    (void)sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm, .sa_flags = SA_ONSTACK},
                    NULL);
    unblock(SIGALRM);
    alarm(REPORT_SECONDS_MAX);
}

static void on_fatal_signal(int number, siginfo_t *info, void *context) {
    (void)context;
    pid_t reporter = 0;
    if (!atomic_compare_exchange_strong(&report.thread, &reporter, gettid())) {
        while (reporter != gettid())
            pause();
        if (atomic_exchange(&report.is_unwinding, false))
            log_stack();
        die();
    }
    report.signal = number;
    start_alarm();
    log_heading(number);
    if (failed_assertion.expression != NULL)
        log_assertion(&failed_assertion);
    report.trampoline = __builtin_return_address(0);
    report.is_unwinding = true;
    (void)backtrace(report.frames, FRAMES_MAX);
    report.is_unwinding = false;
    log_stack();
    const bool is_fault = info->si_code > 0;
    if (!is_fault)
        die();
    raise_first_signal(); /* If this returns, the instruction faults again, which kills any process. */
}

/* -- preparation ----------------------------------------------------------------------------- */

static void free_signal_stack(void *stack) {
    (void)sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
    (void)munmap(stack, SIGNAL_STACK_BYTES);
}

void crash_register_thread(const char *name) {
    if (!is_installed || pthread_getspecific(signal_stack_key) != NULL)
        return;
    for (size_t i = 0; i < FATAL_SIGNAL_COUNT; i++)
        unblock(fatal_signals[i].number); /* a fault with a blocked signal bypasses the handler */
    void *stack = mmap(NULL, SIGNAL_STACK_BYTES, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    if (stack != MAP_FAILED) {
        (void)sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = SIGNAL_STACK_BYTES}, NULL);
        (void)pthread_setspecific(signal_stack_key, stack);
    }
    if (name != NULL)
        (void)prctl(PR_SET_NAME, name);
}

void crash_install(void) {
#ifdef SANITIZED
    return;
#endif
    is_installed = pthread_key_create(&signal_stack_key, free_signal_stack) == 0;
    if (!is_installed)
        return;
    void *frame;
    (void)backtrace(&frame, 1); /* the first call loads libgcc */
    loaded_code_record();
    crash_register_thread(NULL);
    struct sigaction action = {.sa_sigaction = on_fatal_signal,
                               .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER};
    sigfillset(&action.sa_mask);
    for (size_t i = 0; i < FATAL_SIGNAL_COUNT; i++)
        sigdelset(&action.sa_mask, fatal_signals[i].number);
    for (size_t i = 0; i < FATAL_SIGNAL_COUNT; i++)
        (void)sigaction(fatal_signals[i].number, &action, NULL);
}

void crash_fail_assertion(const char *expression, const char *file, unsigned line) {
    if (!is_installed)
        return;
    failed_assertion = (struct assertion){.expression = expression, .file = file, .line = line};
    abort();
}
