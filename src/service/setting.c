#include "service/setting.h"

#include "base/mem.h"
#include "base/setting.h"
#include "base/value_example.h"

#include <getopt.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

__attribute__((format(printf, 4, 0))) static void describe(struct trouble *t, const char *setting,
                                                           const void *value, const char *format,
                                                           va_list args) {
    (void)vsnprintf(t->text, sizeof t->text, format, args);
    t->setting = setting;
    t->value = value;
}

bool trouble_say(struct trouble *t, const char *format, ...) {
    va_list args;
    va_start(args, format);
    describe(t, NULL, NULL, format, args);
    va_end(args);
    return false;
}

bool setting_error(struct trouble *t, const char *setting, const char *format, ...) {
    va_list args;
    va_start(args, format);
    describe(t, setting, NULL, format, args);
    va_end(args);
    return false;
}

bool setting_value_error(struct trouble *t, const void *value, const char *format, ...) {
    va_list args;
    va_start(args, format);
    describe(t, NULL, value, format, args);
    va_end(args);
    return false;
}

char *option_value_join(int argc, char **argv) {
    const size_t n = strlen(optarg);
    const bool is_split = n > 0 && optarg[n - 1] == ':' && optind < argc && argv[optind][0] != '-';
    const char *rest = is_split ? argv[optind++] : "";
    const size_t bytes = n + strlen(rest) + 1;
    char *value = mem_alloc(bytes);
    snprintf(value, bytes, "%s%s", optarg, rest);
    return value;
}

#define WHOLE_NUMBER "must be a whole number from %" PRId64 " to %" PRId64

static bool refuse_size(const char *text, int64_t low, int64_t high, int64_t example_low,
                        struct trouble *t) {
    return trouble_say(
        t, WHOLE_NUMBER ", or a size such as %s", low, high,
        value_example(VALUE_BYTES, span_str(text), (double)example_low, (double)high).text);
}

bool value_number(const char *text, bool units, int64_t low, int64_t high, int64_t *ret,
                  struct trouble *t) {
    if (setting_number(text, units, low, high, ret))
        return true;
    return units ? refuse_size(text, low, high, low, t) : trouble_say(t, WHOLE_NUMBER, low, high);
}

bool value_size_or_zero(const char *text, int64_t example_low, int64_t *ret, struct trouble *t) {
    return setting_number(text, true, 0, INT64_MAX / 2, ret) ||
           refuse_size(text, 0, INT64_MAX / 2, example_low, t);
}

bool value_percent(const char *text, int64_t *ret, struct trouble *t) {
    return setting_number(text, false, 0, 100, ret) ||
           trouble_say(t, "must be a whole number from 0 to 100, such as %.0f",
                       100 * value_example(VALUE_SHARE, span_str(text), 0, 1).number);
}

bool value_seconds_between(const char *text, int64_t low, int64_t high, int64_t *ret_ms,
                           struct trouble *t) {
    if (setting_duration(span_str(text), ret_ms) == OK && *ret_ms >= low * 1000 &&
        *ret_ms <= high * 1000)
        return true;
    return trouble_say(
        t, "must be from %" PRId64 " to %" PRId64 " seconds, such as %s", low, high,
        value_example(VALUE_SECONDS, span_str(text), (double)low, (double)high).text);
}

bool value_seconds(const char *text, int64_t high, int64_t *ret_ms, struct trouble *t) {
    return value_seconds_between(text, 1, high, ret_ms, t);
}

bool value_address(const char *text, char **ret_host, char **ret_port, struct trouble *t) {
    const char *colon = strrchr(text, ':');
    if (!colon || colon == text || !colon[1])
        return trouble_say(t, "must be ADDR:PORT");
    size_t n = (size_t)(colon - text);
    if (text[0] == '[' && text[n - 1] == ']') {
        text++;
        n -= 2;
    }
    int64_t port;
    if (!setting_number(colon + 1, false, 0, 65535, &port))
        return trouble_say(t, "must be ADDR:PORT with a port from 0 to 65535");
    free(*ret_host);
    free(*ret_port);
    *ret_host = mem_alloc(n + 1);
    memcpy(*ret_host, text, n);
    *ret_port = mem_strdup(colon + 1);
    return true;
}

bool value_address_or_off(const char *text, char **ret_host, char **ret_port, struct trouble *t) {
    if (setting_switch(span_str(text)) != 0)
        return value_address(text, ret_host, ret_port, t);
    free(*ret_host);
    free(*ret_port);
    *ret_host = *ret_port = NULL;
    return true;
}

bool value_switch(const char *text, bool *ret, struct trouble *t) {
    int value = text ? setting_switch(span_str(text)) : 1;
    if (value < 0)
        return trouble_say(t, "must be true or false (or yes, no, on, off, 1, 0)");
    *ret = value == 1;
    return true;
}

bool value_url(const char *text, bool has_path, struct span *ret, struct trouble *t) {
    const char *host = strncmp(text, "https://", 8) == 0  ? text + 8
                       : strncmp(text, "http://", 7) == 0 ? text + 7
                                                          : "";
    const char *refused = has_path ? "?#@\\\"<>" : "/?#@\\\"<>";
    size_t n = strlen(host);
    n -= n > 0 && host[n - 1] == '/';
    for (size_t i = 0; i < n; i++) {
        if (host[i] <= ' ' || host[i] >= 0x7f || strchr(refused, host[i]) != NULL)
            n = 0;
    }
    *ret = span_of(text, (size_t)(host - text) + n);
    return (n > 0 && host[0] != '/') ||
           trouble_say(t, "must be http://HOST or https://HOST, with a port or without");
}
