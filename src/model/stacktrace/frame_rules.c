#include "model/stacktrace/frame_rules.h"

#include "model/stacktrace/scan.h"

static bool is_rule(const struct json *value) {
    if (!json_is(value, JSON_STRING))
        return false;
    const struct span text = json_string(value);
    return text.n > 0 && text.n <= FRAME_RULE_BYTES_MAX && !span_equal_str(text, "!");
}

void frame_rules_check(const struct json *rules, struct field_errors *errors) {
    bool is_valid = json_is(rules, JSON_ARRAY) && json_count(rules) <= FRAME_RULES_MAX;
    for (size_t i = 0; is_valid && i < json_count(rules); i++)
        is_valid = is_rule(json_at(rules, i));
    if (!is_valid)
        field_error_add(errors, "", "application_frames", "not_allowed",
                        "must be an array of at most %d texts of 1 to %d bytes", FRAME_RULES_MAX,
                        FRAME_RULE_BYTES_MAX);
}

static bool has_part(struct span text, struct span part) {
    return text.n >= part.n && memmem(text.p, text.n, part.p, part.n) != NULL;
}

enum frame_origin frame_rules_origin(const struct json *rules, const struct trace_frame *frame) {
    bool names_application = false;
    for (size_t i = json_is(rules, JSON_ARRAY) ? json_count(rules) : 0; i-- > 0;) {
        struct span part = json_string(json_at(rules, i));
        const bool is_excluded = remove_prefix(&part, "!");
        if (has_part(frame->function, part) || has_part(frame->file, part))
            return frame->origin == FRAME_RUNTIME ? FRAME_RUNTIME
                   : is_excluded                  ? FRAME_LIBRARY
                                                  : FRAME_APPLICATION;
        names_application |= !is_excluded;
    }
    return names_application && frame->origin == FRAME_APPLICATION ? FRAME_LIBRARY : frame->origin;
}
