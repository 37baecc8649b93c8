/* Shortens a trace by applying ever stricter limits until it fits. */
#include "model/stacktrace/scan.h"

#include <assert.h>

enum {
    EXAMINED_BYTES_MAX = 1 << 19, /* half at each end */
    INNERMOST_KEPT = 5,           /* frames of each exception, whatever their origin */
};

#define GAP "\n...\n"

struct limits {
    size_t application_frames; /* the innermost ones of each exception */
    size_t text_lines;         /* at each end of a block of text */
    size_t line_bytes;
};

static const struct limits steps[] = {
    {SIZE_MAX, SIZE_MAX, SIZE_MAX},
    {32, SIZE_MAX, SIZE_MAX},
    {32, 20, 2048},
    {8, 5, 512},
};

/* Consecutive frames, or consecutive lines of text. */
struct run {
    bool is_frames;
    size_t count, application_count;
};

/* In Ruby, a cause begins with a frame. */
static bool begins_exception(const struct trace_scanner *s, const struct trace_entry *e) {
    return s->language == TRACE_RUBY && e->is_frame && e->annex.n > 0;
}

static struct run measure_run(struct trace_scanner s) {
    struct run run = {0};
    for (struct trace_entry e; trace_scan(&s, &e); run.count++) {
        if (run.count > 0 && (e.is_frame != run.is_frames || begins_exception(&s, &e)))
            break;
        run.is_frames = e.is_frame;
        run.application_count += e.is_frame && e.frame.origin == FRAME_APPLICATION;
    }
    return run;
}

static void mark_omission(size_t *count, bool is_frames, struct buf *out) {
    if (*count > 0)
        buf_printf(out, "\t... %zu %s%s omitted\n", *count, is_frames ? "frame" : "line",
                   *count == 1 ? "" : "s");
    *count = 0;
}

static void add_entry(struct span raw, size_t line_bytes, struct buf *out) {
    while (raw.n > 0) {
        const size_t available = raw.n;
        const struct span line = take_line(&raw);
        buf_add_span(out, span_cut_utf8(line, line_bytes));
        buf_add_str(out, line.n > line_bytes ? "..." : "");
        buf_add_str(out, line.n < available ? "\n" : "");
    }
}

static void add_run(struct trace_scanner *s, const struct limits *limits, struct buf *out) {
    const struct run run = measure_run(*s);
    size_t omitted = 0, application_seen = 0;
    struct trace_entry e;
    for (size_t i = 0; i < run.count && trace_scan(s, &e); i++) {
        const size_t from_end = run.count - 1 - i;
        bool is_kept = i < limits->text_lines || from_end < limits->text_lines;
        if (run.is_frames) {
            const bool is_reversed = s->language == TRACE_PYTHON;
            const bool is_application = e.frame.origin == FRAME_APPLICATION;
            application_seen += is_application;
            const size_t depth =
                is_reversed ? run.application_count - application_seen : application_seen - 1;
            /* The outermost frame shows where the exception was caught. */
            is_kept = i == 0 || from_end == 0 || (is_reversed ? from_end : i) < INNERMOST_KEPT ||
                      (is_application && depth < limits->application_frames);
        } else {
            is_kept |= e.frame.file.n > 0; /* a Rust panic */
        }
        if (is_kept) {
            mark_omission(&omitted, run.is_frames, out);
            add_entry(e.raw, limits->line_bytes, out);
        }
        omitted += !is_kept;
    }
}

/* The root cause is at one of the ends. */
static void add_ends(struct span text, size_t bytes_max, struct buf *out) {
    if (text.n <= bytes_max) {
        buf_add_span(out, text);
        return;
    }
    const size_t half = (bytes_max - strlen(GAP)) / 2;
    struct span tail = skip_bytes(text, text.n - half);
    while (tail.n > 0 && (tail.p[0] & 0xc0) == 0x80)
        tail = skip_bytes(tail, 1);
    buf_add_span(out, span_cut_utf8(text, half));
    buf_add_str(out, GAP);
    buf_add_span(out, tail);
}

void trace_shorten_plain(struct span text, size_t bytes_max, struct buf *out) {
    struct buf shortened = {.max = SIZE_MAX};
    struct span result = text;
    for (size_t i = 0; result.n > bytes_max && i < sizeof steps / sizeof *steps; i++) {
        buf_clear(&shortened);
        for (struct trace_scanner s = {.rest = text}; s.rest.n > 0;)
            add_run(&s, &steps[i], &shortened);
        result = buf_span(&shortened);
    }
    add_ends(result, bytes_max, out);
    buf_release(&shortened);
}

bool trace_shorten(struct span text, size_t bytes_max, struct buf *out) {
    assert(bytes_max >= 1024);
    struct buf examined = {.max = EXAMINED_BYTES_MAX}, unwrapped = {.max = SIZE_MAX};
    if (text.n > EXAMINED_BYTES_MAX) {
        add_ends(text, EXAMINED_BYTES_MAX, &examined);
        text = buf_span(&examined);
    }
    struct trace trace;
    const bool is_trace =
        trace_read_unwrapped((struct trace_scanner){.rest = text}, NULL, &unwrapped, &trace);
    if (is_trace)
        trace_shorten_plain(text.n > bytes_max ? trace.text : text, bytes_max, out);
    buf_release(&examined);
    buf_release(&unwrapped);
    return is_trace;
}

struct span trace_fit(struct span text, size_t bytes_max, struct buf *storage) {
    if (text.n <= bytes_max)
        return text;
    buf_clear(storage);
    return trace_shorten(text, bytes_max, storage) ? buf_span(storage)
                                                   : span_cut_utf8(text, bytes_max);
}
