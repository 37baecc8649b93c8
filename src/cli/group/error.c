#include "cli/group/error.h"

#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"
#include "model/stacktrace/frame_rules.h"

#include <ctype.h>

enum { INDENT = 2 };

const struct json *error_frame_rules(const struct json *queue) {
    const struct json *rules = json_get(json_get(queue, "policy"), "application_frames");
    if (!json_is(rules, JSON_ARRAY))
        return NULL;
    struct field_errors errors = {0};
    frame_rules_check(rules, &errors);
    return errors.count == 0 ? rules : NULL;
}

static bool is_word_at(struct span text, size_t i) {
    return i < text.n && (isalnum(text.p[i]) || text.p[i] == '_');
}

/* True if `part` occurs in `text`, and not just within a longer word. */
static bool contains_words(struct span text, struct span part) {
    for (size_t i = 0; i + part.n <= text.n; i++)
        if (span_equal(span_of(text.p + i, part.n), part) && (i == 0 || !is_word_at(text, i - 1)) &&
            !is_word_at(text, i + part.n))
            return true;
    return false;
}

static bool is_library_run(const struct trace_block *block) {
    return block->kind == TRACE_BLOCK_LIBRARY && block->frames > 1;
}

struct trace_summary {
    struct span error_class, error; /* emptied if the trace has them outside its frames */
    bool has_application, has_library_run;
};

static void summarize_block(void *summary, const struct trace_block *block) {
    struct trace_summary *s = summary;
    s->has_application |= block->kind == TRACE_BLOCK_APPLICATION;
    s->has_library_run |= is_library_run(block);
    if (block->kind != TRACE_BLOCK_TEXT)
        return;
    if (contains_words(block->text, s->error_class))
        s->error_class.n = 0;
    if (contains_words(block->text, s->error))
        s->error.n = 0;
}

static void print_block(void *ctx, const struct trace_block *block) {
    (void)ctx;
    const struct span text = block->text;
    if (!is_library_run(block)) {
        out_lines(text, INDENT);
        return;
    }
    struct buf line = {.max = TEXT_BYTES_MAX};
    for (size_t i = 0; i < text.n && (text.p[i] == ' ' || text.p[i] == '\t'); i++)
        buf_add_byte(&line, text.p[i]);
    buf_printf(&line, "... %zu library frames", block->frames);
    out_lines(buf_span(&line), INDENT);
    buf_release(&line);
}

bool error_print(const struct json *message, const struct json *queue) {
    const struct json *rules = error_frame_rules(queue);
    const struct span detail = reply_text(message, "detail");
    struct trace_summary s = {.error_class = reply_text(message, "error_class"),
                              .error = reply_text(message, "last_error")};
    struct trace trace;
    if (trace_parse_with(detail, rules, &trace))
        trace_each_block(&trace, rules, summarize_block, &s);
    out_lines(s.error_class, INDENT);
    out_lines(s.error, INDENT);
    /* Without a frame of the application, those of the libraries are all there is to see. */
    const bool folds = queue != NULL && s.has_application && s.has_library_run;
    if (folds)
        trace_each_block(&trace, rules, print_block, NULL);
    else
        out_lines(detail, INDENT);
    return folds;
}
