#include "model/schema/violation.h"

#include <stdarg.h>
#include <stdio.h>

static void copy_text(char *to, size_t size, struct span text) {
    text = span_cut_utf8(text, size - 1);
    memcpy(to, text.p, text.n);
    to[text.n] = '\0';
}

static bool needs_quotes(struct span name) {
    for (size_t i = 0; i < name.n; i++)
        if (name.p[i] <= ' ' || strchr(".\"*[", name.p[i]) != NULL)
            return true;
    return name.n == 0;
}

/* Returns the number of steps. */
static unsigned write_path(const struct location *at, size_t name_bytes_max, struct buf *out) {
    if (at == NULL) {
        buf_add_str(out, "payload");
        return 0;
    }
    unsigned depth = write_path(at->outer, name_bytes_max, out);
    struct span name = span_cut_utf8(at->name, name_bytes_max);
    struct json_writer w;
    buf_add_byte(out, '.');
    json_writer_init(&w, out);
    if (at->name.p == NULL)
        buf_add_u64(out, at->index);
    else if (needs_quotes(name))
        json_put_string(&w, name);
    else
        buf_add_span(out, name);
    return depth + 1;
}

bool violation_set(struct violation *v, const struct location *at, const char *format, ...) {
    struct buf path;
    buf_init(&path, SIZE_MAX);
    v->depth = write_path(at, sizeof v->path, &path);
    copy_text(v->path, sizeof v->path, buf_span(&path));
    buf_release(&path);

    char reason[2 * sizeof v->reason];
    va_list args;
    va_start(args, format);
    vsnprintf(reason, sizeof reason, format, args);
    va_end(args);
    copy_text(v->reason, sizeof v->reason, span_str(reason));
    return false;
}

bool violation_set_type(struct violation *v, const struct location *at, const struct json *value,
                        const char *expected) {
    bool is_number = json_is(value, JSON_INTEGER) || json_is(value, JSON_REAL);
    return violation_set(v, at, "must be of type %s%s", expected,
                         is_number && strstr(expected, "string") != NULL
                             ? "; digits need quotes to be a string, as in --set 'PATH=\"123\"'"
                             : "");
}
