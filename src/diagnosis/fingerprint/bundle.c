#include "diagnosis/fingerprint/bundle.h"

#include "base/ascii.h"

enum {
    SHORT_NAME_BYTES_MAX = 3,
    WRITTEN_COLUMN_MAX = 300,
    CONTENT_HASH_BYTES = 8,
};

static bool is_name_byte(uint8_t c) {
    return is_word(c) || c == '_' || c == '$';
}

static struct span last_name(struct span s) {
    size_t start = s.n;
    while (start > 0 && is_name_byte(s.p[start - 1]))
        start--;
    return start > 0 ? span_of(s.p + start, s.n - start) : s;
}

/* A small bundle has no long line, but several calls on its first one. */
bool bundle_is_minified(const struct trace *t) {
    if (t->language != TRACE_NODE)
        return false;
    size_t first_line_frames = 0;
    bool has_short_name = false;
    for (const struct trace_exception *x = t->chain; x < t->chain + t->count; x++) {
        for (size_t i = 0; i < x->application.count; i++) {
            const struct trace_frame *f = &x->application.items[i];
            if (f->column > WRITTEN_COLUMN_MAX)
                return true;
            first_line_frames += f->line == 1;
            has_short_name |= f->line == 1 && (f->function.n == 1 || f->function.n == 2);
        }
    }
    return has_short_name && first_line_frames > 1;
}

/* Rollup and esbuild write names such as db-CAZOiczn.js. A word has few capitals and digits. */
static struct span without_content_hash(struct span file) {
    const size_t suffix = 1 + CONTENT_HASH_BYTES + 1 + last_name(file).n;
    if (file.n <= suffix || file.p[file.n - suffix] != '-')
        return file;
    size_t capitals = 0, digits = 0;
    const uint8_t *hash = file.p + file.n - suffix + 1;
    for (size_t i = 0; i < CONTENT_HASH_BYTES; i++) {
        capitals += is_upper(hash[i]);
        digits += is_digit(hash[i]);
    }
    const bool is_hash =
        capitals > 0 && capitals + digits > 1 && !memchr(hash, '/', CONTENT_HASH_BYTES);
    return is_hash ? span_of(file.p, file.n - suffix) : file;
}

struct trace_frame bundle_stable_frame(const struct trace *t, struct trace_frame frame) {
    if (bundle_is_minified(t)) {
        const struct span name = last_name(frame.function);
        return (struct trace_frame){.function =
                                        name.n > SHORT_NAME_BYTES_MAX ? name : span_str("")};
    }
    if (t->language == TRACE_NODE)
        frame.file = without_content_hash(frame.file);
    return frame;
}

struct span bundle_stable_message(struct span message, uint8_t *out) {
    size_t n = 0, name_bytes = 0;
    for (size_t i = 0; i < message.n; i++) {
        const struct span rest = span_of(message.p + i, message.n - i);
        const bool is_property = i > name_bytes && message.p[i - name_bytes - 1] == '.';
        if (name_bytes <= SHORT_NAME_BYTES_MAX && !is_property &&
            !is_digit(message.p[i - name_bytes]) &&
            ((rest.n > 1 && rest.p[0] == '.' && is_letter(rest.p[1])) ||
             span_starts_with(rest, "(...)") || span_starts_with(rest, " is not ") ||
             span_starts_with(rest, "' as it is ")))
            n -= name_bytes;
        name_bytes = is_name_byte(rest.p[0]) ? name_bytes + 1 : 0;
        out[n++] = rest.p[0];
    }
    return span_of(out, n);
}
