#include "api/messages/trace_view.h"

#include "api/view.h"
#include "model/stacktrace/trace.h"

static void put_block(void *writer, const struct trace_block *block) {
    static const char *const kinds[] = {[TRACE_BLOCK_TEXT] = "text",
                                        [TRACE_BLOCK_APPLICATION] = "application",
                                        [TRACE_BLOCK_LIBRARY] = "library"};
    struct json_writer *w = writer;
    json_begin(w, '{');
    view_str(w, "kind", kinds[block->kind]);
    view_text(w, "text", block->text);
    view_number(w, "frames", block->frames);
    json_end(w, '}');
}

void view_trace(struct json_writer *w, struct span detail, const struct json *rules) {
    struct trace t;
    if (!trace_parse_with(detail, rules, &t))
        return;
    json_name(w, "trace");
    json_begin(w, '{');
    view_text_if_any(w, "root_class", trace_root(&t)->type);
    view_text_if_any(w, "root_message", trace_root(&t)->message);
    const struct trace_frame *culprit = trace_culprit(&t);
    if (culprit != NULL) {
        json_name(w, "culprit");
        json_begin(w, '{');
        view_text(w, "function", culprit->function);
        view_text(w, "file", culprit->file);
        view_number_or_null(w, "line", culprit->line);
        json_end(w, '}');
    }
    json_name(w, "blocks");
    json_begin(w, '[');
    trace_each_block(&t, rules, put_block, w);
    json_end(w, ']');
    json_end(w, '}');
}
