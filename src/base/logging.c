#include "base/logging.h"

#include "base/log_output.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

enum { MESSAGE_SIZE = 2048, EXIT_FATAL = 70 };

static const char *const names[] = {
    [LOG_LEVEL_ERROR] = "error",
    [LOG_LEVEL_WARN] = "warn",
    [LOG_LEVEL_INFO] = "info",
    [LOG_LEVEL_DEBUG] = "debug",
};

static atomic_int level_max = LOG_LEVEL_INFO;

int log_format_parse(const char *name) {
    return strcasecmp(name, "text") == 0   ? LOG_FORMAT_TEXT
           : strcasecmp(name, "json") == 0 ? LOG_FORMAT_JSON
                                           : -1;
}

void log_level_set(enum log_level level) {
    atomic_store_explicit(&level_max, (int)level, memory_order_relaxed);
}

int log_level_parse(const char *name) {
    for (int i = 0; i <= LOG_LEVEL_DEBUG; i++) {
        if (strcasecmp(name, names[i]) == 0)
            return i;
    }
    return -1;
}

static void write_message(const char *level, const char *format, va_list args)
    __attribute__((format(printf, 2, 0)));

static void write_message(const char *level, const char *format, va_list args) {
    char message[MESSAGE_SIZE];
    if (vsnprintf(message, sizeof message, format, args) < 0)
        message[0] = '\0';
    log_output(&(struct log_line){.level = level, .message = message});
}

static int level_is_on(enum log_level level) {
    return (int)level <= atomic_load_explicit(&level_max, memory_order_relaxed);
}

void log_error(const char *format, ...) {
    va_list args;
    va_start(args, format);
    write_message("error", format, args);
    va_end(args);
}

void log_warn(const char *format, ...) {
    if (!level_is_on(LOG_LEVEL_WARN))
        return;
    va_list args;
    va_start(args, format);
    write_message("warn", format, args);
    va_end(args);
}

void log_info(const char *format, ...) {
    if (!level_is_on(LOG_LEVEL_INFO))
        return;
    va_list args;
    va_start(args, format);
    write_message("info", format, args);
    va_end(args);
}

void log_debug(const char *format, ...) {
    if (!level_is_on(LOG_LEVEL_DEBUG))
        return;
    va_list args;
    va_start(args, format);
    write_message("debug", format, args);
    va_end(args);
}

void log_fields(enum log_level level, const char *message, const struct log_field *fields,
                size_t count) {
    if (!level_is_on(level))
        return;
    log_output(&(struct log_line){
        .level = names[level], .message = message, .fields = fields, .field_count = count});
}

void log_fatal(const char *format, ...) {
    va_list args;
    va_start(args, format);
    write_message("fatal", format, args);
    va_end(args);
    _exit(EXIT_FATAL);
}
