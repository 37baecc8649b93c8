#include "model/fingerprint/group_by.h"

#include "base/json_edit.h"
#include "base/limits.h"

#include <string.h>

#define FIELD_BYTES_MAX 100

/* The rest of `text`; empty if it does not start with the prefix. */
static struct span after(struct span text, const char *prefix) {
    size_t n = strlen(prefix);
    return text.n > n && memcmp(text.p, prefix, n) == 0 ? span_of(text.p + n, text.n - n)
                                                        : (struct span){0};
}

bool group_by_needs_payload(struct span field) {
    return after(field, "payload.").n > 0;
}

void group_by_check(const struct json *value, struct field_errors *errors) {
    struct span field = json_is(value, JSON_STRING) ? json_string(value) : (struct span){0};
    bool is_valid = group_by_needs_payload(field) ? json_path_is_valid(after(field, "payload."))
                                                  : after(field, "header.").n > 0;
    if (!is_valid || field.n > FIELD_BYTES_MAX || memchr(field.p, 0, field.n))
        field_error_add(errors, "", "group_by", "not_allowed",
                        "must be \"header.NAME\" or \"payload.PATH\", at most %d bytes",
                        FIELD_BYTES_MAX);
}

static const struct json *value_at(const struct json *root, struct span field) {
    if (group_by_needs_payload(field))
        return json_path_get(root, after(field, "payload."));
    char name[FIELD_BYTES_MAX + 1] = {0};
    struct span header = span_cut_utf8(after(field, "header."), FIELD_BYTES_MAX);
    if (header.n > 0)
        memcpy(name, header.p, header.n);
    return json_get(root, name);
}

bool group_by_fingerprint(struct span field, struct span headers, struct span payload,
                          struct buf *out) {
    struct span text = group_by_needs_payload(field) ? payload : headers;
    struct json_error error;
    struct json *root = text.p && text.n > 0 ? json_parse_foreign(text, &error) : NULL;
    const struct json *v = root ? value_at(root, field) : NULL;
    bool is_found =
        v && !json_is(v, JSON_NULL) && !json_is(v, JSON_OBJECT) && !json_is(v, JSON_ARRAY);
    if (is_found) {
        buf_clear(out);
        buf_add_span(out, field);
        buf_add_byte(out, '=');
        if (json_is(v, JSON_STRING))
            buf_add_span(out, span_cut_utf8(json_string(v), LIMIT_FINGERPRINT));
        else
            json_dump(v, out);
        out->n = span_cut_utf8(buf_span(out), LIMIT_FINGERPRINT).n;
    }
    json_free(root);
    return is_found;
}
