#include "model/metadata/told.h"

#include "base/glob.h"

#include <string.h>

/* The first row of which something is there counts. */
static const struct {
    const char *error_class, *error, *detail;
} rows[] = {
    {"x-error-class", "x-error", "x-error-detail"}, /* whoever knows this server */
    {"MT-Fault-ExceptionType", "MT-Fault-Message", "MT-Fault-StackTrace"}, /* MassTransit */
    {"NServiceBus.ExceptionInfo.ExceptionType", "NServiceBus.ExceptionInfo.Message",
     "NServiceBus.ExceptionInfo.StackTrace"},
    {"x-exception-fqcn", "x-exception-message", "x-exception-stacktrace"}, /* Spring */
};
enum { ROWS = sizeof rows / sizeof rows[0] };

/* A task of Celery: a rejected one brings no error, but its name. */
static const char celery_task[] = "task", celery_mark[] = "argsrepr";

static bool names(struct span headers, const char *name) {
    const uint8_t *at = memmem(headers.p, headers.n, name, strlen(name));
    return at != NULL && at > headers.p && at[-1] == '"';
}

bool told_is_failure(struct span headers) {
    static const char *const beginnings[] = {"x-error", "MT-Fault-", "NServiceBus.ExceptionInfo.",
                                             "x-exception-"};
    for (size_t i = 0; headers.n > 0 && i < sizeof beginnings / sizeof beginnings[0]; i++) {
        if (names(headers, beginnings[i]))
            return true;
    }
    return false;
}

bool told_may_hold(struct span headers) {
    return told_is_failure(headers) || (headers.n > 0 && names(headers, celery_mark));
}

static struct span text_of(const struct json *headers, const char *name) {
    const struct json *v = json_get(headers, name);
    return json_is(v, JSON_STRING) ? json_string(v) : (struct span){0};
}

/* Of a Java stack trace, where Spring tells no class: that of the first cause, whose message it gives,
 * as around it stands what called the listener; else that of the exception itself. */
static struct span class_of_trace(struct span trace) {
    static const char cause[] = "\nCaused by: ";
    const uint8_t *at = trace.n > 0 ? memmem(trace.p, trace.n, cause, sizeof cause - 1) : NULL;
    if (at != NULL) {
        at += sizeof cause - 1;
        trace = span_of(at, (size_t)(trace.p + trace.n - at));
    }
    size_t n = 0;
    while (n < trace.n && trace.p[n] > ' ' && trace.p[n] != ':')
        n++;
    return span_of(trace.p, n);
}

struct told_failure told_read(const struct json *headers) {
    struct told_failure f = {0};
    for (size_t i = 0; i < ROWS && f.error_class.n + f.error.n + f.detail.n == 0; i++) {
        f.error_class = text_of(headers, rows[i].error_class);
        f.error = text_of(headers, rows[i].error);
        f.detail = text_of(headers, rows[i].detail);
        if (i == ROWS - 1 && f.error_class.n == 0)
            f.error_class = class_of_trace(f.detail);
    }
    if (f.error_class.n + f.error.n + f.detail.n == 0 && json_get(headers, celery_mark) != NULL)
        f.error_class = text_of(headers, celery_task);
    return f;
}

bool told_is_failure_header(struct span name) {
    static const char *const patterns[] = {"x-error",
                                           "x-error-class",
                                           "x-error-detail",
                                           "MT-Fault-*",
                                           "NServiceBus.ExceptionInfo.*",
                                           "x-exception-*"};
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++)
        if (glob_match(span_str(patterns[i]), name))
            return true;
    return false;
}
