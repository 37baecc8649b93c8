/* Patches: an array of changes, each to the headers or payload values that a path selects. */
#include "model/triage.h"

#include "base/json_edit.h"
#include "base/limits.h"
#include "model/content/path_edit.h"
#include "model/content/rewrap.h"
#include "model/fields.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    CHANGES_MAX = 32,
    PREFIX_SIZE = 64,
    VALUE_FACTOR = 6, /* a byte takes at most six in a JSON string */
};

/* Cuts the beginning off; false when path does not begin so. */
static bool cut_start(struct span *path, const char *start) {
    size_t n = strlen(start);
    if (path->n < n || memcmp(path->p, start, n) != 0)
        return false;
    *path = span_of(path->p + n, path->n - n);
    return true;
}

/* -- checking -------------------------------------------------------------------------------- */

static void check_path(const struct fields *f) {
    const struct json *v = json_get(f->object, "path");
    if (v == NULL) {
        field_error_add(f->errors, f->prefix, "path", "required", "is required");
        return;
    }
    struct span path = field_string(f, "path", SIZE_MAX);
    if (path.p != NULL && path_check(path) != NULL)
        field_error_add(f->errors, f->prefix, "path", "out_of_range",
                        "must be header.NAME or payload.PATH");
}

static void check_change(const struct json *v, const char *prefix, struct field_errors *errors) {
    static const char *const ops[] = {"set", "remove", NULL};
    static const char *const names[] = {"op", "path", "value", NULL};
    const struct fields f = {.object = v, .prefix = prefix, .errors = errors};
    if (json_get(v, "op") == NULL)
        field_error_add(errors, prefix, "op", "required", "is required");
    int op = field_choice(&f, "op", ops, -1);
    check_path(&f);
    bool has_value = json_get(v, "value") != NULL;
    if (op == 0 && !has_value)
        field_error_add(errors, prefix, "value", "required", "is required for set");
    if (op == 1 && has_value)
        field_error_add(errors, prefix, "value", "not_allowed", "is not allowed for remove");
    fields_known(&f, names);
}

void patch_check(const struct json *patch, const char *field, struct field_errors *errors) {
    if (!json_is(patch, JSON_ARRAY)) {
        field_error_add(errors, "", field, "wrong_type", "must be an array of changes");
        return;
    }
    size_t count = json_count(patch);
    if (count < 1 || count > CHANGES_MAX) {
        field_error_add(errors, "", field, "out_of_range", "must contain 1 to %d changes",
                        CHANGES_MAX);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        char prefix[PREFIX_SIZE];
        snprintf(prefix, sizeof prefix, "%s[%zu].", field, i);
        if (json_is(json_at(patch, i), JSON_OBJECT)) {
            check_change(json_at(patch, i), prefix, errors);
        } else {
            prefix[strlen(prefix) - 1] = '\0';
            field_error_add(errors, "", prefix, "wrong_type", "must be an object");
        }
    }
}

/* -- applying -------------------------------------------------------------------------------- */

/* Exchanges what two buffers hold. */
static void swap(struct buf *a, struct buf *b) {
    struct buf kept = *a;
    *a = *b;
    *b = kept;
}

struct change {
    struct span text; /* of the path, without its root */
    const struct path *path;
    struct span value; /* JSON; empty for a removal */
    const char **error;
};

static bool has_quotes(const struct path *p) {
    for (size_t i = 0; i < p->count; i++)
        if (p->steps[i].is_quoted)
            return true;
    return false;
}

/* Dots are common in the names of headers, so the whole path is one name unless it is clearly a selection. */
static enum err change_headers(const struct change *c, struct span headers, struct buf *out) {
    const struct path *p = c->path;
    if (headers.n == 0)
        headers = span_str("{}");
    struct json *root = json_parse_container(headers);
    const struct span name = p->count == 1 ? p->steps[0].name : c->text;
    const bool is_selection =
        (c->value.n == 0 || path_has_wildcard(p) || has_quotes(p)) && json_is(root, JSON_OBJECT) &&
        json_find(root, name, 0) == json_count(root) && path_reach(p, root) == p->count;
    struct buf quoted = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &quoted);
    json_put_string(&w, name);
    *c->error = "several headers have that name";
    enum err e = is_selection     ? path_edit(p, root, headers, c->value, out, c->error)
                 : c->value.n > 0 ? json_edit_set(headers, buf_span(&quoted), c->value, out)
                                  : json_edit_remove(headers, buf_span(&quoted), out);
    if (span_equal_str(buf_span(out), "{}"))
        buf_clear(out);
    buf_release(&quoted);
    json_free(root);
    return e;
}

/* The outermost layer in which the path exists; otherwise the innermost of those with most of it. */
static const struct layer *choose_layer(const struct layers *content, const struct path *p) {
    const struct layer *best = NULL;
    size_t best_reach = 0;
    for (size_t i = 0; i < content->count && best_reach < p->count; i++) {
        const struct layer *l = &content->layers[i];
        const size_t reach = content->count > 1 ? path_reach(p, l->root) : 0;
        if (l->root != NULL && reach >= best_reach) {
            best = l;
            best_reach = reach;
        }
    }
    return best;
}

/* A redrive sends only the event of a Lambda invocation record, so a change must not end up beside it. */
static enum err change_layer(const struct change *c, const struct layer *l, struct buf *out) {
    if (json_count(json_get(l->root, PATH_LAMBDA_EVENT)) == 0 ||
        json_get(l->root, "requestContext") == NULL ||
        json_find(l->root, c->path->steps[0].name, 0) < json_count(l->root))
        return path_edit(c->path, l->root, l->text, c->value, out, c->error);
    struct buf text = {.max = SIZE_MAX};
    buf_add_str(&text, "payload." PATH_LAMBDA_EVENT ".");
    buf_add_span(&text, c->text);
    struct path *inner = path_parse(buf_span(&text), c->error);
    const enum err e =
        inner != NULL ? path_edit(inner, l->root, l->text, c->value, out, c->error) : ERR_INVALID;
    free(inner);
    buf_release(&text);
    return e;
}

static enum err change_payload(const struct change *c, struct span payload, struct buf *out) {
    if (payload.n > LIMIT_PAYLOAD_ESCAPED)
        return ERR_TOO_LARGE; /* it would have to be read as JSON */
    struct layers content;
    content_open(&content, payload);
    const struct layer *l = choose_layer(&content, c->path);
    struct buf text = {.max = LIMIT_PAYLOAD_ESCAPED + VALUE_FACTOR * LIMIT_PATCH};
    enum err e = ERR_INVALID;
    *c->error = content.error != NULL ? content.error : "the payload is not JSON";
    /* The path may be meant for a layer that could not be opened. */
    const struct layer *last = content_last(&content);
    const bool is_readable =
        content.error == NULL && (last->root != NULL || !content_is_unreadable(last->text));
    if (l != NULL && (is_readable || path_reach(c->path, l->root) > 0))
        e = change_layer(c, l, &text);
    if (e == OK) {
        *c->error = "the payload cannot be wrapped again";
        e = content_rewrap(&content, (size_t)(l - content.layers), buf_span(&text), out);
    }
    buf_release(&text);
    content_release(&content);
    return e;
}

static enum err apply_change(const struct json *change, struct buf *value, struct buf *headers,
                             struct buf *payload, const char **ret_error) {
    buf_clear(value);
    if (span_equal_str(json_string(json_get(change, "op")), "set"))
        json_dump_exact(json_get(change, "value"), value);
    struct span text = json_string(json_get(change, "path"));
    struct path *p = path_parse(text, ret_error);
    assert(p != NULL); /* it was checked */
    const bool is_header = cut_start(&text, "header.");
    if (!is_header)
        (void)cut_start(&text, "payload.");
    const struct change c = {text, p, buf_span(value), ret_error};
    struct buf *target = is_header ? headers : payload, changed = {.max = target->max};
    enum err e = (is_header ? change_headers : change_payload)(&c, buf_span(target), &changed);
    swap(target, &changed);
    buf_release(&changed);
    free(p);
    return e;
}

static bool is_for_payload(const struct json *change) {
    struct span path = json_string(json_get(change, "path"));
    return cut_start(&path, "payload.");
}

bool patch_changes_payload(struct span patch) {
    struct json *changes = json_parse_container(patch);
    bool is_found = false;
    for (size_t i = 0; i < json_count(changes) && !is_found; i++)
        is_found = is_for_payload(json_at(changes, i));
    json_free(changes);
    return is_found;
}

enum err patch_apply(struct span patch, struct span headers, struct span payload,
                     struct buf *ret_headers, struct buf *ret_payload, const char **ret_error) {
    struct buf new_headers = {.max = ret_headers->max};
    struct buf new_payload = {.max = ret_payload != NULL ? ret_payload->max : 0};
    if (headers.n > new_headers.max || payload.n > new_payload.max)
        return ERR_TOO_LARGE;
    struct json *changes = json_parse_container(patch);
    assert(json_is(changes, JSON_ARRAY)); /* it was checked */

    struct buf value = {.max = VALUE_FACTOR * patch.n};
    buf_add_span(&new_headers, headers);
    buf_add_span(&new_payload, payload);
    enum err e = OK;
    for (size_t i = 0; i < json_count(changes) && e == OK; i++)
        if (ret_payload != NULL || !is_for_payload(json_at(changes, i)))
            e = apply_change(json_at(changes, i), &value, &new_headers, &new_payload, ret_error);
    if (e == OK)
        swap(ret_headers, &new_headers);
    if (e == OK && ret_payload != NULL)
        swap(ret_payload, &new_payload);
    buf_release(&new_payload);
    buf_release(&new_headers);
    buf_release(&value);
    json_free(changes);
    return e;
}
