/* The end of a child process's standard error, and the error that it reports. Main thread only. */
#pragma once

#include "base/bytes.h"

/* A zeroed struct is empty. */
struct error_output {
    struct buf tail; /* at least the last 256 KiB, which hold the whole of a long stack trace */
    bool
        is_killed; /* set by the owner: the process was ended from outside, so no trace is the reason */
};

void error_output_add(struct error_output *o, struct span bytes);
void error_output_release(struct error_output *o); /* leaves it empty */

/* True for the signals that end a process from outside and make no runtime print a trace. */
bool error_output_is_kill_signal(int signal);

/* Appends the exception of the last stack trace as one line of UTF-8, with its root cause if the message
 * does not include it. Returns false if there is no such exception. */
bool error_output_exception(const struct error_output *o, struct buf *out);

/* Appends the last line that is neither blank nor, with `skips_indented`, indented, as UTF-8. Appends
 * nothing if the process was killed after it had logged a trace. */
void error_output_last_line(const struct error_output *o, bool skips_indented, struct buf *out);

/* Appends the last `bytes_max` of the output as UTF-8. A stack trace is shortened instead of cut. */
void error_output_detail(const struct error_output *o, size_t bytes_max, struct buf *out);
