#include "model/stacktrace/heading.h"

#include "base/ascii.h"
#include "base/encoding.h"
#include "model/stacktrace/scan.h"

enum { HEADING_BYTES_MAX = 300, TIME_BYTES_MAX = 32 };

/* -- headings ---------------------------------------------------------------------------------- */

static bool is_type_byte(uint8_t c) {
    return is_word(c) || is_byte_of(c, "._$\\`+<>");
}

static struct span leading_name(struct span s) {
    size_t n = 0;
    while (n < s.n && is_type_byte(s.p[n]))
        n++;
    return span_of(s.p, n);
}

struct span heading_type(struct span line) {
    const size_t n = leading_name(line).n;
    const struct span rest = skip_bytes(line, n), code = before_word(rest, ":");
    const bool has_code = (span_starts_with(code, " [") && span_ends_with(code, "]")) ||
                          (span_starts_with(code, " (") && span_ends_with(code, ")"));
    const bool is_heading = n > 0 && !is_digit(line.p[0]) &&
                            (rest.n == 0 || span_equal_str(rest, ":") || has_code ||
                             span_starts_with(rest, ": ") || span_starts_with(rest, " in /"));
    return span_of(line.p, is_heading ? n : 0);
}

bool heading_names_exception(struct span type) {
    return span_ends_with(type, "Exception") || span_ends_with(type, "Error");
}

static bool begins_with_exception(struct span s) {
    return heading_names_exception(leading_name(s)) &&
           heading_type(span_cut_utf8(s, HEADING_BYTES_MAX)).n > 0;
}

/* The first word of "Error: TypeError: ..." and the last of "Internal Server Error" are prose. */
static bool is_prose(struct span name, struct span after) {
    return (span_equal_str(name, "Error") || span_equal_str(name, "Exception")) &&
           (after.n <= 1 || (remove_prefix(&after, ": ") && begins_with_exception(after)));
}

struct span heading_find(struct span line) {
    while (line.n > 0) {
        const struct span name = leading_name(line), after = skip_bytes(line, name.n);
        if (begins_with_exception(line) && !is_prose(name, after))
            break;
        line = skip_bytes(after, 1);
    }
    return line;
}

static bool is_camel_case(struct span name) {
    if (contains(name, "."))
        name = after_last_word(name, ".");
    for (size_t i = 2; i + 1 < name.n; i++)
        if (is_lower(name.p[i - 1]) && is_upper(name.p[i]) && is_lower(name.p[i + 1]))
            return is_upper(name.p[0]);
    return false;
}

struct span heading_guess(struct span line) {
    struct span found = {0};
    while (line.n > 0) {
        const struct span name = leading_name(line), after = skip_bytes(line, name.n);
        if (span_starts_with(after, ": ") &&
            (is_camel_case(name) || (found.n == 0 && span_equal_str(name, "error"))))
            found = line;
        line = skip_bytes(after, 1);
    }
    return found;
}

static bool is_ruby_exception(struct span name) {
    return contains(name, "::") || heading_names_exception(name);
}

/* Returns a leading constant such as KeyError or Net::ReadTimeout, or an empty span. */
static struct span ruby_class(struct span s) {
    struct span rest = s;
    do {
        if (rest.n == 0 || !is_upper(rest.p[0]))
            return (struct span){0};
        rest = skip_bytes(rest, leading_name(rest).n);
    } while (remove_prefix(&rest, "::"));
    const struct span name = span_of(s.p, s.n - rest.n);
    return is_ruby_exception(name) || is_camel_case(name) ? name : (struct span){0};
}

bool heading_read_ruby(struct span line, struct span *ret_type, struct span *ret_message) {
    const uint8_t *open = span_ends_with(line, ")") ? memrchr(line.p, '(', line.n) : NULL;
    const size_t message_bytes = open != NULL ? (size_t)(open - line.p) : line.n;
    const struct span last = ruby_class(skip_bytes(line, message_bytes + 1));
    if (last.n > 0 && message_bytes + last.n + 2 == line.n &&
        !is_ruby_exception(ruby_class(line))) {
        *ret_type = last;
        *ret_message = encoding_trim(span_of(line.p, message_bytes));
        return true;
    }
    for (; line.n > 0; line = after_word(line, " ")) {
        if (remove_prefix(&line, "#<")) /* Exception#inspect */
            line.n -= span_ends_with(line, ">");
        const struct span type = ruby_class(line);
        struct span message = skip_bytes(line, type.n);
        if (!is_ruby_exception(type) || span_equal_str(type, "Error"))
            continue;
        if (remove_prefix(&message, " ("))
            message.n -= span_ends_with(message, "):") ? 2 : 0;
        else if (!remove_prefix(&message, ": ") && !remove_prefix(&message, " - "))
            continue;
        *ret_type = type;
        *ret_message = message;
        return true;
    }
    return false;
}

/* -- log records ------------------------------------------------------------------------------- */

static bool is_level(struct span word) {
    static const char *const levels[] = {"DEBUG", "INFO",     "WARN",  "WARNING",
                                         "ERROR", "CRITICAL", "FATAL", NULL};
    return span_is_one_of(word, levels);
}

static bool has_time(struct span s) {
    for (const uint8_t *p = s.p; s.n >= strlen("0:00:0"); p++, s.n--)
        if (is_digit(p[0]) && p[1] == ':' && is_digit(p[2]) && p[4] == ':' && is_digit(p[5]))
            return true;
    return false;
}

bool log_line_is_record(struct span line) {
    if (span_starts_with(skip_bytes(line, 1), ", [")) /* Ruby abbreviates the level */
        line = after_word(line, ", ");
    (void)remove_prefix(&line, "[");
    return is_level(leading_name(line)) || span_starts_with(line, "END RequestId: ") ||
           (line.n > 0 && is_digit(line.p[0]) && has_time(span_cut_utf8(line, TIME_BYTES_MAX)));
}

struct span log_line_message(struct span line) {
    if (!log_line_is_record(line))
        return line;
    for (struct span rest = line; rest.n > 0; rest = skip_bytes(rest, 1)) {
        const struct span word = leading_name(rest);
        rest = skip_bytes(rest, word.n);
        if (is_level(word))
            return skip_bytes(rest, leading_bytes(rest, " \t:]|-"));
    }
    return line;
}
