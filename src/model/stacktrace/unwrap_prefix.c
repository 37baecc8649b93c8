/* Learns a line prefix from the last frame that has one, and removes it from all lines that begin alike. */
#include "base/ascii.h"
#include "model/stacktrace/scan.h"
#include "model/stacktrace/unwrap.h"

enum { PREFIX_BYTES_MAX = 250 };

#define GAP_BYTES " \t|" /* between a prefix and the text */

/* Stricter than the scanner, since prose such as "retry at 12:30" must not define a prefix. */
static bool is_frame(struct span text) {
    struct trace_scanner s = {.rest = text};
    struct trace_entry e;
    if (contains(before_word(text, " "), ".go:") && contains(text, " +0x"))
        return true;
    return trace_scan(&s, &e) && (contains(e.frame.file, ".") || e.frame.function.n > 0) &&
           !contains(text, "  at ") && !contains(text, "\tat ");
}

/* Returns the offset of the first word that can begin a frame, or line.n. */
static size_t frame_offset(struct span line) {
    for (size_t i = 0; i < line.n && i < PREFIX_BYTES_MAX; i++) {
        if (is_byte_of(line.p[i], GAP_BYTES) || (i > 0 && !is_byte_of(line.p[i - 1], GAP_BYTES)))
            continue;
        const struct span rest = skip_bytes(line, i);
        const struct span word = before_word(span_cut_utf8(rest, PREFIX_BYTES_MAX), " ");
        const bool continues_phrase =
            i > 1 && line.p[i - 1] == ' ' && (is_lower(line.p[i - 2]) || line.p[i - 2] == ')');
        if (span_starts_with(rest, "File \"") || span_starts_with(rest, "thread '") ||
            (word.p[0] == '#' && is_digit(word.p[word.n - 1])))
            return i;
        if (!continues_phrase &&
            (span_starts_with(rest, "at ") || span_starts_with(rest, "from ") ||
             (!contains(word, "\t") && (span_ends_with(word, ":in") || contains(word, ".go:")))))
            return i;
    }
    return line.n;
}

static struct span find_prefix(struct span text) {
    struct span found = {0};
    while (text.n > 0) {
        const struct span line = take_line(&text);
        struct span prefix = span_of(line.p, frame_offset(line));
        const struct span frame = skip_bytes(line, prefix.n);
        while (prefix.n > 0 && is_byte_of(prefix.p[prefix.n - 1], GAP_BYTES))
            prefix.n--;
        if (prefix.n > 0 && is_frame(frame) && !contains(prefix, "\\n"))
            found = prefix;
    }
    return found;
}

/* Takes a word or one other byte, and the spaces that align it. */
static struct span take_token(struct span *rest, bool *ret_has_digit) {
    *rest = skip_bytes(*rest, leading_bytes(*rest, " "));
    size_t n = 0;
    *ret_has_digit = false;
    for (; n < rest->n && is_word(rest->p[n]); n++)
        *ret_has_digit |= is_digit(rest->p[n]);
    const struct span token = span_of(rest->p, n == 0 && rest->n > 0 ? 1 : n);
    *rest = skip_bytes(*rest, token.n);
    return token;
}

/* Words with digits may differ, as times and IDs do. */
static bool remove_similar_prefix(struct span *line, struct span prefix) {
    struct span rest = *line;
    while (prefix.n > 0) {
        bool is_variable, has_digit;
        const struct span expected = take_token(&prefix, &is_variable);
        const struct span actual = take_token(&rest, &has_digit);
        if (!(is_variable && has_digit) && !span_equal(expected, actual))
            return false;
    }
    *line = rest;
    return true;
}

/* Finds the narrowest gap, so that the indentation remains. False unless several lines have the prefix. */
static bool find_gap(struct span text, struct span prefix, struct span *ret) {
    struct span gap = {0};
    size_t count = 0;
    while (text.n > 0) {
        struct span line = take_line(&text);
        if (!remove_similar_prefix(&line, prefix))
            continue;
        size_t n = leading_bytes(line, GAP_BYTES);
        if (n > 2 && span_starts_with(skip_bytes(line, n - 2), "  +"))
            n -= 2; /* every line of a Python exception group is indented */
        if (n < line.n && (count++ == 0 || n < gap.n))
            gap = span_of(line.p, n);
    }
    if (count > 1)
        *ret = gap;
    return count > 1;
}

bool unwrap_line_prefix(struct span text, struct buf *out) {
    const struct span prefix = find_prefix(text);
    struct span gap;
    if (prefix.n == 0 || !find_gap(text, prefix, &gap))
        return false;
    /* Docker Compose interleaves the lines of its containers, and aligns their bars. */
    const size_t bar = prefix.n + offset_of(gap, "|");
    const bool is_container = contains(gap, "|") && !contains(prefix, " ");
    while (text.n > 0) {
        struct span line = take_line(&text);
        if (remove_similar_prefix(&line, prefix))
            line = skip_bytes(line, leading_bytes(span_cut_utf8(line, gap.n), GAP_BYTES));
        else if (is_container && bar < line.n && line.p[bar] == '|')
            continue;
        buf_add_span(out, line);
        buf_add_byte(out, '\n');
    }
    return true;
}
