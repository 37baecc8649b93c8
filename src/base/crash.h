/* The server's crash report. After SIGSEGV, SIGBUS, SIGFPE, SIGILL or SIGABRT, it logs the signal, the thread, the build and the stack,
 * and the process then dies of that signal. dist/symbolize parses these lines.
 *
 *   FATAL crashed signal=SIGABRT thread=loop version=1.2.0 commit=898b871e build_id=5f1c...
 *   FATAL assertion failed file=../src/net/loop.c line=83 expression="failed == 0"
 *   FATAL stack frame=libc.so.6+0x8aeeb
 *   FATAL stack frame=nixie+0x1d2f40
 *
 * A frame is an offset into the program or a library. The report has no other content of memory or registers. Only the first thread
 * that crashes writes one, and it has five seconds for that. See src/README.md#crash-reports. */
#pragma once

/* Call it once, on the main thread, before any other thread starts. It does nothing in a build with a sanitizer, which has its own
 * report. The other functions do nothing without it. */
void crash_install(void);

/* Lets the calling thread report its crash, even after a stack overflow. Call it after the thread has blocked its signals. `name` has
 * at most 15 bytes, and NULL keeps the current one. Further calls on the same thread do nothing. */
void crash_register_thread(const char *name);

/* Aborts, and adds the assertion to the report. */
void crash_fail_assertion(const char *expression, const char *file, unsigned line);
