/* A line of the server's own log, as bytes. Whatever its texts hold, it is one line of well-formed UTF-8 that
 * tells a terminal nothing, and short enough that a pipe takes it whole. Texts that are too long are cut.
 * Allocates nothing. Any thread, and safe in a signal handler. */
#pragma once

#include "base/bytes.h"

enum log_format { LOG_FORMAT_TEXT, LOG_FORMAT_JSON };

#define LOG_LINE_MAX 4096 /* with its line break */
#define LOG_FIELDS_MAX 8

struct log_field {
    const char *name;
    struct span text; /* its p is NULL: the number */
    uint64_t number;
};

struct log_line {
    const char *level; /* "warn" */
    const char *time;  /* NULL: none */
    const char *message;
    const struct log_field *fields; /* at most LOG_FIELDS_MAX */
    size_t field_count;
};

/* "TIME WARN message name=value name="a value"", or the same as an object of JSON. Returns its length, with the line
 * break. */
size_t log_line_write(const struct log_line *line, enum log_format format, char out[LOG_LINE_MAX]);
