#include "model/policy/group_by.h"

#include "base/limits.h"
#include "model/content/path.h"

#include <stdlib.h>

bool group_by_needs_payload(struct span field) {
    return field.p[0] == 'p';
}

void group_by_check(const struct json *value, struct field_errors *errors) {
    const char *error = NULL;
    if (!json_is(value, JSON_STRING) || json_string(value).n > GROUP_BY_BYTES_MAX)
        field_error_add(errors, "", "group_by", "not_allowed",
                        "must be \"header.NAME\" or \"payload.PATH\", at most %d bytes",
                        GROUP_BY_BYTES_MAX);
    else if ((error = path_check(json_string(value))) != NULL)
        field_error_add(errors, "", "group_by", "not_allowed", "%s", error);
}

struct grouping {
    struct span field;
    struct buf *out;
};

/* False once a value is written. */
static bool skip_or_write(void *ctx, enum path_visit visit, const struct json *v) {
    const struct grouping *g = ctx;
    if (visit != PATH_VISIT_MATCH || json_is(v, JSON_NULL) || json_is(v, JSON_OBJECT) ||
        json_is(v, JSON_ARRAY))
        return true;
    buf_clear(g->out);
    buf_add_span(g->out, g->field);
    buf_add_byte(g->out, '=');
    if (json_is(v, JSON_STRING))
        buf_add_span(g->out, span_cut_utf8(json_string(v), LIMIT_FINGERPRINT));
    else
        json_dump(v, g->out);
    g->out->n = span_cut_utf8(buf_span(g->out), LIMIT_FINGERPRINT).n;
    return false;
}

bool group_by_fingerprint(struct span field, struct message_reader *r, struct buf *out) {
    const char *error;
    struct path *path = path_parse(field, &error);
    if (path == NULL)
        return false;
    struct grouping g = {field, out};
    bool is_found =
        path->root == PATH_HEADER && !path_each(path, reader_headers(r), skip_or_write, &g);
    for (size_t i = 0; path->root == PATH_PAYLOAD && !is_found && i < reader_content(r)->count; i++)
        is_found = !path_each(path, reader_content(r)->layers[i].root, skip_or_write, &g);
    free(path);
    return is_found;
}
