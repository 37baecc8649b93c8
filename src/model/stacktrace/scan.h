/* Splits a text into stack frames and other lines. Private to model/stacktrace. Pure functions; any thread. */
#pragma once

#include "model/stacktrace/trace.h"

/* Python's logging prints this before the frames of the logging call itself. */
#define PYTHON_STACK_INFO "Stack (most recent call last):"

/* A frame with its continuation lines, or one line of other text. */
struct trace_entry {
    struct span raw;  /* including the final line break */
    struct span text; /* the first line without indentation */
    size_t indent;
    bool is_frame;
    struct trace_frame frame;
    /* Ruby: the exception that follows the frame on its line. */
    struct span annex;
};

/* Initialize `rest`, and optionally `cache`. The first frame sets the language; frames of other languages are then text. A
 * copy continues independently. */
struct trace_scanner {
    struct span rest;
    struct frame_cache *cache; /* or NULL */
    bool has_begun;
    struct span application; /* the path that the text's preamble declares */
    enum trace_language language;
    bool in_rust_backtrace;
    struct span php_location; /* of the next frame's function, which PHP prints one line earlier */
};

bool trace_scan(struct trace_scanner *s, struct trace_entry *ret);
bool trace_has_frames(struct span text);

enum frame_origin frame_origin_of(enum trace_language language, const struct trace_frame *frame);
/* Examines further a frame that frame_origin_of attributes to the application. Release 0.4 did not. */
enum frame_origin frame_origin_refine(enum trace_language language,
                                      const struct trace_frame *frame);
/* Both are for frames of the JVM. */
bool frame_is_in_versioned_jar(const struct trace_frame *frame);
bool frame_is_generated_class(const struct trace_frame *frame);

/* Parses the scanner's text as it is. */
bool trace_read_chain(struct trace_scanner s, const struct json *rules, struct trace *ret);
/* Parses the scanner's text, or an unwrapped copy in `storage`, which must be empty. */
bool trace_read_unwrapped(struct trace_scanner s, const struct json *rules, struct buf *storage,
                          struct trace *ret);
/* trace_shorten for a text that is known to be an unwrapped trace. */
void trace_shorten_plain(struct span text, size_t bytes_max, struct buf *out);

/* -- text helpers ------------------------------------------------------------------------------ */

static inline struct span skip_bytes(struct span s, size_t n) {
    return n < s.n ? span_of(s.p + n, s.n - n) : span_of(s.n > 0 ? s.p + s.n : s.p, 0);
}

/* Returns the offset of the first occurrence, or s.n. */
static inline size_t offset_of(struct span s, const char *word) {
    const size_t n = strlen(word);
    for (size_t i = 0; i + n <= s.n; i++) {
        const uint8_t *p = memchr(s.p + i, word[0], s.n - n + 1 - i);
        if (p == NULL)
            break;
        i = (size_t)(p - s.p);
        if (memcmp(p, word, n) == 0)
            return i;
    }
    return s.n;
}

static inline bool contains(struct span s, const char *word) {
    return offset_of(s, word) < s.n;
}

/* All of `s` if the word is missing. */
static inline struct span before_word(struct span s, const char *word) {
    return span_of(s.p, offset_of(s, word));
}

/* Empty if the word is missing. */
static inline struct span after_word(struct span s, const char *word) {
    return skip_bytes(s, offset_of(s, word) + strlen(word));
}

static inline struct span after_last_word(struct span s, const char *word) {
    struct span last = {0};
    while ((s = after_word(s, word)).n > 0)
        last = s;
    return last;
}

static inline bool is_byte_of(uint8_t c, const char *set) {
    return c != 0 && strchr(set, c) != NULL;
}

/* Like strspn. */
static inline size_t leading_bytes(struct span s, const char *set) {
    size_t n = 0;
    while (n < s.n && is_byte_of(s.p[n], set))
        n++;
    return n;
}

static inline bool remove_prefix(struct span *s, const char *prefix) {
    const bool has_prefix = span_starts_with(*s, prefix);
    if (has_prefix)
        *s = skip_bytes(*s, strlen(prefix));
    return has_prefix;
}

/* Removes the first line from `rest`, and returns it without its line break. */
static inline struct span take_line(struct span *rest) {
    const struct span line = before_word(*rest, "\n");
    *rest = skip_bytes(*rest, line.n + 1);
    return line;
}

/* Removes white space at both ends, and the margin of a Python exception group. */
struct span trace_trim_line(struct span line, size_t *ret_indent);
