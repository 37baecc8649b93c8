/* Finds the trace in a JSON log record by its frames, whatever its member is called. */
#include "base/json.h"
#include "model/stacktrace/scan.h"
#include "model/stacktrace/unwrap.h"

enum { DEPTH_MAX = TRACE_CHAIN_MAX };

static const char *const type_names[] = {
    "errorType", "error.type", "exception.type", "error_class", "exception_class",
    "ClassName", "class",      "type",           "Type",        "kind",
    "name",      NULL};
static const char *const message_names[] = {"errorMessage",
                                            "error.message",
                                            "exception.message",
                                            "error_message",
                                            "exception_message",
                                            "panic",
                                            "error",
                                            "err",
                                            "message",
                                            "Message",
                                            "msg",
                                            NULL};
static const char *const cause_names[] = {"cause", "previous", "InnerException", NULL};

static const struct json *first_member(const struct json *object, const char *const names[],
                                       enum json_kind kind) {
    for (; *names != NULL; names++)
        if (json_is(json_get(object, *names), kind))
            return json_get(object, *names);
    return NULL;
}

/* Appends a string, or the strings of an array, as lines. */
static void add_lines(const struct json *value, const char *prefix, struct buf *out) {
    const bool is_list = json_is(value, JSON_ARRAY);
    for (size_t i = 0; i < (is_list ? json_count(value) : 1); i++) {
        const struct json *item = is_list ? json_at(value, i) : value;
        if (!json_is(item, JSON_STRING))
            continue;
        buf_add_str(out, prefix);
        buf_add_span(out, json_string(item));
        buf_add_str(out, span_ends_with(json_string(item), "\n") ? "" : "\n");
    }
}

/* Replaces `stack` with the longest member that has frames. */
static void find_stack(const struct json *object, struct buf *stack) {
    struct buf lines = {.max = SIZE_MAX};
    for (size_t i = 0; i < json_count(object); i++) {
        buf_clear(&lines);
        add_lines(json_member_at(object, i), "", &lines);
        /* Lambda lists the frames of some languages without "at". */
        if (span_equal_str(json_name_at(object, i), "stackTrace") &&
            !trace_has_frames(buf_span(&lines))) {
            buf_clear(&lines);
            add_lines(json_member_at(object, i), "\tat ", &lines);
        }
        if (lines.n > stack->n && trace_has_frames(buf_span(&lines)) &&
            !span_starts_with(buf_span(&lines), PYTHON_STACK_INFO)) {
            buf_clear(stack);
            buf_add_span(stack, buf_span(&lines));
        }
    }
    buf_release(&lines);
}

static void add_heading(const struct json *object, struct buf *out) {
    const struct json *type = first_member(object, type_names, JSON_STRING);
    const struct json *message = first_member(object, message_names, JSON_STRING);
    if (type != NULL) {
        buf_add_span(out, json_string(type));
        buf_add_str(out, message != NULL ? ": " : "\n");
    }
    add_lines(message, "", out);
}

/* Appends `link` and the exception that the object describes. False if it has no frames. */
static bool add_exception(const struct json *object, const char *link, struct buf *out) {
    struct buf stack = {.max = SIZE_MAX};
    find_stack(object, &stack);
    struct trace_scanner s = {.rest = buf_span(&stack)};
    struct trace_entry first;
    const bool is_found = trace_scan(&s, &first);
    if (is_found) {
        buf_add_str(out, link);
        if (first.is_frame || first.text.n == 0)
            add_heading(object, out);
        else if (span_starts_with(first.text, "goroutine ") &&
                 contains(buf_span(&stack), "\npanic("))
            add_lines(first_member(object, message_names, JSON_STRING), "panic: ", out);
        buf_add_span(out, buf_span(&stack));
    }
    buf_release(&stack);
    return is_found;
}

/* Appends the outermost exception within the value, and its causes. */
static bool add_chain(const struct json *value, unsigned depth, struct buf *out) {
    if (json_is(value, JSON_OBJECT) && add_exception(value, out->n > 0 ? "\n" : "", out)) {
        do
            value = first_member(value, cause_names, JSON_OBJECT);
        while (value != NULL && add_exception(value, "Caused by: ", out));
        return true;
    }
    for (size_t i = 0; depth < DEPTH_MAX && i < json_count(value); i++)
        if (add_chain(json_item(value, i), depth + 1, out))
            return true;
    return false;
}

/* Returns false if the text has no object with a trace, and is no line in Docker's log format. */
static bool add_record(struct span text, struct buf *out) {
    const uint8_t *close = text.n > 0 ? memrchr(text.p, '}', text.n) : NULL;
    if (close == NULL)
        return false;
    text.n = (size_t)(close - text.p) + 1;
    struct json_error error;
    struct json *record = json_parse_foreign(skip_bytes(text, offset_of(text, "{")), &error);
    const bool is_docker = json_get(record, "stream") != NULL && json_get(record, "log") != NULL;
    if (is_docker)
        add_lines(json_get(record, "log"), "", out);
    const bool is_found = is_docker || (record != NULL && add_chain(record, 0, out));
    json_free(record);
    return is_found;
}

bool unwrap_json(struct span text, struct buf *out) {
    /* Beside plain frames, JSON is data that a message quotes. */
    if (!contains(text, "{") || trace_has_frames(text))
        return false;
    if (contains(text, "\n") && add_record(text, out)) /* it may be indented */
        return true;
    bool is_found = false;
    while (text.n > 0)
        is_found |= add_record(take_line(&text), out);
    return is_found;
}
