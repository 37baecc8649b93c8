/* Formats help for an 80-column terminal. The text must be ASCII and end with a newline. Any thread. */
#pragma once

/* Prints to standard output. Consecutive lines without indentation are refilled as one paragraph. An indented line is
 * wrapped by itself, and continues in the column after its last run of two or more spaces. */
void help_printf(const char *format, ...) __attribute__((format(printf, 1, 2)));
