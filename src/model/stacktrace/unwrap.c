#include "model/stacktrace/unwrap.h"

#include "model/stacktrace/scan.h"

/* A list ends with an empty entry. The first match counts. */
struct replacement {
    const char *from, *to;
};

static bool replace_all(struct span text, const struct replacement *list, struct buf *out) {
    bool is_changed = false;
    while (text.n > 0) {
        const struct replacement *r = list;
        while (r->from != NULL &&
               !(text.p[0] == (uint8_t)r->from[0] && remove_prefix(&text, r->from)))
            r++;
        if (r->from != NULL) {
            buf_add_str(out, r->to);
            is_changed = true;
        } else {
            buf_add_byte(out, text.p[0]);
            text = skip_bytes(text, 1);
        }
    }
    return is_changed;
}

static bool unwrap_colors(struct span text, struct buf *out) {
    if (!contains(text, "\033["))
        return false;
    while (text.n > 0) {
        buf_add_span(out, before_word(text, "\033["));
        text = after_word(text, "\033[");
        text = skip_bytes(text, leading_bytes(text, "0123456789;"));
        (void)(remove_prefix(&text, "m") || remove_prefix(&text, "K"));
    }
    return true;
}

/* Lambda keeps a trace in one log event with carriage returns and no-break spaces. */
static bool unwrap_white_space(struct span text, struct buf *out) {
    static const struct replacement list[] = {{"\r\n", "\n"}, {"\r", "\n"}, {"\xc2\xa0", " "}, {0}};
    return (contains(text, "\r") || contains(text, "\xc2\xa0")) && replace_all(text, list, out);
}

/* Takes the next string literal, and returns it without its quotes. It ends with its line at the latest. */
static struct span take_literal(struct span *rest) {
    size_t start = 0, n = 0;
    while (start < rest->n && !(is_byte_of(rest->p[start], "'\"`") &&
                                (start == 0 || is_byte_of(rest->p[start - 1], " =[(\n"))))
        start++;
    const struct span body = skip_bytes(*rest, start + 1);
    while (n < body.n && body.p[n] != rest->p[start] && body.p[n] != '\n')
        n += body.p[n] == '\\' && n + 1 < body.n ? 2 : 1;
    *rest = skip_bytes(body, n + 1);
    return span_of(body.p, n);
}

/* Python's repr and Node.js's inspect print a trace as one or several literals, with varying quotes. */
static bool unwrap_literals(struct span text, struct buf *out) {
    static const struct replacement escapes[] = {{"\\\\", "\\"}, {"\\'", "'"},  {"\\r", ""},
                                                 {"\\n", "\n"},  {"\\t", "\t"}, {0}};
    for (bool is_continued = false; text.n > 0;) {
        const struct span literal = take_literal(&text);
        if (!is_continued && !contains(literal, "\\n"))
            continue;
        (void)replace_all(literal, escapes, out);
        is_continued = span_ends_with(literal, "\\n");
        buf_add_str(out, is_continued ? "" : "\n\n");
    }
    return trace_has_frames(buf_span(out));
}

/* A trace on one line: in logfmt, truncated JSON or syslog, or with spaces for its line breaks. */
static bool unwrap_escapes(struct span text, struct buf *out) {
    static const struct replacement quoted[] = {
        {"\\\\", "\\"}, {"\\\"", "\""}, {"\\/", "/"},   {"\\r", ""},
        {"\\n", "\n"},  {"\\t", "\t"},  {"\"", "\n\n"}, {0}};
    static const struct replacement joined[] = {{"#012", "\n"},
                                                {"#011", "\t"},
                                                {"   at ", "\n   at "},
                                                {"\tat ", "\n\tat "},
                                                {" Caused by: ", "\nCaused by: "},
                                                {" --- End of ", "\n--- End of "},
                                                {0}};
    static const struct replacement joined_python[] = {
        {"   File \"", "\n  File \""}, {"     ", "\n    "}, {0}};
    if (trace_has_frames(text))
        return false;
    if (contains(text, "\\n") && replace_all(text, quoted, out) && trace_has_frames(buf_span(out)))
        return true;
    buf_clear(out);
    if (contains(text, "\\n") && unwrap_literals(text, out))
        return true;
    buf_clear(out);
    if (contains(text, "call last):   File "))
        return replace_all(text, joined_python, out);
    return (contains(text, "at ") || contains(text, "#012")) && replace_all(text, joined, out);
}

/* Monolog, and thus Laravel, escapes a trace as for JSON, but keeps its line breaks:
 * [previous exception] [object] (PDOException(code: 7): message at /app/Db.php:65) */
static bool unwrap_monolog(struct span text, struct buf *out) {
    static const struct replacement escapes[] = {
        {"\\\\", "\\"}, {"\\\"", "\""}, {"[previous exception] ", "Caused by: "}, {0}};
    const size_t size = text.n;
    while (contains(text, ")\n[stacktrace]")) {
        const struct span part = before_word(text, ")\n[stacktrace]");
        const struct span before = before_word(part, "[object] (");
        const struct span heading = after_word(part, "[object] (");
        const struct span message = after_word(heading, "): ");
        const struct span location = after_last_word(message, " at ");
        if (location.n == 0)
            break;
        (void)replace_all(before, escapes, out);
        buf_add_str(out, span_ends_with(before, "[previous exception] ") ? "" : "\nUncaught ");
        (void)replace_all(before_word(heading, "("), escapes, out);
        buf_add_str(out, ": ");
        (void)replace_all(span_of(message.p, message.n - location.n - strlen("at ")), escapes, out);
        buf_add_str(out, "in ");
        (void)replace_all(location, escapes, out);
        buf_add_str(out, "\nStack trace:");
        text = after_word(text, ")\n[stacktrace]");
    }
    if (text.n < size)
        (void)replace_all(text, escapes, out);
    return text.n < size;
}

bool unwrap_log(struct span text, struct buf *out) {
    static bool (*const steps[])(struct span, struct buf *) = {
        unwrap_json,        unwrap_colors,  unwrap_white_space,
        unwrap_line_prefix, unwrap_escapes, unwrap_monolog};
    struct buf results[2] = {{.max = SIZE_MAX}, {.max = SIZE_MAX}};
    size_t applied = 0;
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        buf_clear(&results[applied % 2]);
        if (steps[i](text, &results[applied % 2]))
            text = buf_span(&results[applied++ % 2]);
    }
    if (applied > 0)
        buf_add_span(out, text);
    buf_release(&results[0]);
    buf_release(&results[1]);
    return applied > 0;
}
