#include "model/content/error_mask.h"

#include "base/ascii.h"
#include "base/glob.h"
#include "model/content/path.h"
#include "model/content/quotes.h"
#include "model/dialect/dialect.h"
#include "model/stacktrace/trace.h"

#include <inttypes.h>

/* -- traces ------------------------------------------------------------------------------------ */

/* A line of a message can be parsed as a type, so the name or its position must show that it is a class. Python prints the class
 * between the frames and the message. */
static bool has_certain_class(enum trace_language language, const struct trace_exception *x) {
    if (x->type.n == 0 || !quotes_is_class_name(x->type))
        return false;
    const struct trace_frames *frames = x->application.count > 0 ? &x->application : &x->other;
    return glob_match(span_str("*Error"), x->type) || glob_match(span_str("*Exception"), x->type) ||
           (language == TRACE_PYTHON && frames->count > 0 && x->type.p > frames->items[0].file.p) ||
           (language == TRACE_RUBY && is_upper(x->type.p[0]) &&
            glob_match(span_str("*::*"), x->type));
}

/* The syntax of Node.js, which reserves parentheses for the location. */
static void write_frame(const struct trace_frame *f, struct buf *out) {
    buf_add_str(out, "    at ");
    for (size_t i = 0; i < f->function.n; i++)
        if (strchr("(*)", f->function.p[i]) == NULL)
            buf_add_byte(out, f->function.p[i]);
    buf_add_str(out, f->function.n > 0 ? " (" : "");
    buf_add_span(out, f->file.n > 0 ? f->file : span_str("unknown"));
    buf_printf(out, ":%" PRIu32 "%s\n", f->line, f->function.n > 0 ? ")" : "");
}

bool error_mask_write_trace(struct span trace, struct span error_class, struct buf *out) {
    struct trace t;
    if (!trace_parse(trace, &t))
        return false;
    const struct span fallback =
        error_class.n > 0 && quotes_is_class_name(error_class) ? error_class : span_str("Error");
    for (size_t i = t.count; i-- > 0;) {
        const struct trace_exception *x = &t.chain[i];
        const struct trace_frames *frames = trace_shown_frames(&t, x);
        buf_add_str(out, i + 1 < t.count ? "Caused by: " : "");
        buf_add_span(out, has_certain_class(t.language, x) ? x->type : fallback);
        buf_add_str(out, ": " MASK_PLACEHOLDER "\n");
        for (size_t k = 0; k < frames->count; k++)
            write_frame(&frames->items[k], out);
    }
    return true;
}

/* -- copies in the message --------------------------------------------------------------------- */

bool error_mask_is_error_name(struct span name) {
    static const char *const words[] = {"error", "exception", "fault", "reason", "stack"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (strcasestr((const char *)name.p, words[i]) != NULL)
            return true;
    return false;
}

/* SmallRye writes the message of the cause to `dead-letter-cause`. */
bool error_mask_names_error(struct span name) {
    return error_mask_is_error_name(name) || strcasestr((const char *)name.p, "cause") != NULL ||
           strcasestr((const char *)name.p, "traceback") != NULL;
}

/* Frameworks also nest their headers in a table or in a JSON text. */
static bool has_error_member(const struct json *v) {
    struct json *embedded = json_is(v, JSON_STRING) ? json_parse_container(json_string(v)) : NULL;
    bool is_found = embedded != NULL && has_error_member(embedded);
    json_free(embedded);
    for (size_t i = 0; !is_found && i < json_count(v); i++)
        is_found = (json_is(v, JSON_OBJECT) && error_mask_names_error(json_name_at(v, i))) ||
                   has_error_member(json_item(v, i));
    return is_found;
}

bool error_mask_hides_header(const struct mask *mask, const struct json *headers, size_t i) {
    for (size_t k = 0; k < mask->error_headers.count; k++) {
        const struct path *p = mask->error_headers.items[k];
        const struct path_state at = path_enter(p, path_begin(p), headers, i, PATH_EXACT);
        if (at.is_match || at.open != 0)
            return true;
    }
    return error_mask_names_error(json_name_at(headers, i)) ||
           has_error_member(json_member_at(headers, i));
}

static bool has_framework_error(struct span payload) {
    const struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    const struct dialect_mapping mapping = {0};
    const struct dialect_letter letter = {.broker = DIALECT_RABBITMQ | DIALECT_SQS,
                                          .mapping = &mapping,
                                          .value = payload,
                                          .origin = &origin};
    struct dialect_view view;
    dialect_view_init(&view, &letter);
    const struct dialect_failure f = dialect_read(&view);
    dialect_view_release(&view);
    return f.texts[DIALECT_ERROR].n + f.texts[DIALECT_TRACE].n > 0;
}

bool error_mask_hides_payload(const struct mask *mask, const struct message_view *m) {
    if (m->payload.n == 0)
        return false;
    struct source_origin origin;
    /* The payload of a record that a source could not read is its raw form, with the headers. */
    const bool includes_headers =
        source_origin_unpack(m->provenance, &origin) && origin.is_incomplete;
    return mask->has_errors_in_payload || includes_headers || m->payload.p == NULL ||
           m->payload.n > MASK_PAYLOAD_BYTES || has_framework_error(m->payload);
}
