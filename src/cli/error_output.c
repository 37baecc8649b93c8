#include "cli/error_output.h"

#include "base/encoding.h"
#include "base/limits.h"
#include "model/stacktrace/killed.h"
#include "model/stacktrace/trace.h"

#include <ctype.h>
#include <signal.h>

enum { KEPT_BYTES = 256 * 1024 };

void error_output_add(struct error_output *o, struct span bytes) {
    o->tail.max = SIZE_MAX;
    if (o->tail.n >= (size_t)2 * KEPT_BYTES)
        buf_consume(&o->tail, o->tail.n - KEPT_BYTES);
    buf_add_span(&o->tail, bytes);
}

void error_output_release(struct error_output *o) {
    buf_release(&o->tail);
    *o = (struct error_output){0};
}

bool error_output_is_kill_signal(int signal) {
    return signal == SIGKILL || signal == SIGTERM || signal == SIGHUP;
}

static bool has_unrelated_trace(const struct error_output *o) {
    struct trace t;
    return o->is_killed && trace_parse(buf_span(&o->tail), &t);
}

static struct span first_line(struct span text) {
    const uint8_t *end = text.n > 0 ? memchr(text.p, '\n', text.n) : NULL;
    return encoding_trim(end != NULL ? span_of(text.p, (size_t)(end - text.p)) : text);
}

static void add_line(struct span line, struct buf *out) {
    struct buf text = {.max = SIZE_MAX};
    encoding_repair(line, &text);
    buf_add_span(out, span_cut_utf8(buf_span(&text), LIMIT_ERROR));
    buf_release(&text);
}

static void add_exception(const struct trace_exception *x, struct buf *out) {
    buf_add_span(out, x->type);
    buf_add_str(out, x->type.n > 0 && x->message.n > 0 ? ": " : "");
    buf_add_span(out, span_cut_utf8(first_line(x->message), LIMIT_ERROR / 2));
}

bool error_output_exception(const struct error_output *o, struct buf *out) {
    struct trace t;
    if (o->is_killed || !trace_parse(buf_span(&o->tail), &t))
        return false;
    struct buf line = {.max = SIZE_MAX};
    add_exception(&t.chain[t.count - 1], &line);
    const struct span root = first_line(t.chain[0].message);
    if (t.count > 1 && line.n > 0 && (root.n == 0 || !memmem(line.p, line.n, root.p, root.n))) {
        buf_add_str(&line, "; caused by ");
        add_exception(&t.chain[0], &line);
    }
    const bool is_found = line.n > 0;
    add_line(buf_span(&line), out);
    buf_release(&line);
    return is_found;
}

void error_output_last_line(const struct error_output *o, bool skips_indented, struct buf *out) {
    if (has_unrelated_trace(o))
        return;
    for (size_t end = o->tail.n, start; end > 0; end = start) {
        while (end > 0 && isspace(o->tail.p[end - 1]))
            end--;
        for (start = end; start > 0 && o->tail.p[start - 1] != '\n';)
            start--;
        if (start < end && !(skips_indented && isspace(o->tail.p[start]))) {
            add_line(span_of(o->tail.p + start, end - start), out);
            return;
        }
    }
}

void error_output_detail(const struct error_output *o, size_t bytes_max, struct buf *out) {
    const char *note = has_unrelated_trace(o) ? TRACE_KILLED_NOTE : "";
    bytes_max -= strlen(note);
    struct buf shortened = {.max = bytes_max};
    struct span text = buf_span(&o->tail);
    if (text.n > bytes_max && trace_shorten(text, bytes_max, &shortened)) {
        text = buf_span(&shortened);
    } else if (text.n > bytes_max) {
        text = span_of(text.p + text.n - bytes_max, bytes_max);
        for (int i = 0; i < 3 && (text.p[0] & 0xc0) == 0x80; i++) /* the rest of a character */
            text = span_of(text.p + 1, text.n - 1);
    }
    encoding_repair(text, out);
    buf_add_str(out, note);
    buf_release(&shortened);
}
