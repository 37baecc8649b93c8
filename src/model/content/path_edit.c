#include "model/content/path_edit.h"

#include "base/ascii.h"
#include "base/json_edit.h"
#include "base/mem.h"

#include <stdlib.h>

enum { DEPTH_MAX = 128 }; /* each level scans its text again */

/* -- paths ----------------------------------------------------------------------------------- */

/* Borrows the names. The caller frees the result. */
static struct path *prefix_new(const struct path *p, size_t count) {
    size_t bytes = sizeof *p + count * sizeof *p->steps;
    struct path *prefix = memcpy(mem_alloc(bytes), p, bytes);
    prefix->count = count;
    return prefix;
}

static bool is_no_match(void *ctx, enum path_visit visit, const struct json *value) {
    (void)ctx;
    (void)value;
    return visit != PATH_VISIT_MATCH;
}

size_t path_reach(const struct path *p, const struct json *root) {
    struct path *prefix = prefix_new(p, p->count);
    while (prefix->count > 0 && path_each(prefix, root, is_no_match, NULL))
        prefix->count--;
    size_t count = prefix->count;
    free(prefix);
    return count;
}

static bool has_wildcard_from(const struct path *p, size_t first, const char *wildcard) {
    for (const struct path_step *step = p->steps + first; step < p->steps + p->count; step++)
        if (!step->is_quoted && memmem(step->name.p, step->name.n, wildcard, strlen(wildcard)))
            return true;
    return false;
}

bool path_has_wildcard(const struct path *p) {
    return has_wildcard_from(p, 0, "*");
}

/* Replaces `out` with the steps from `first` on, as a path of base/json_edit.h. */
static void write_literal(const struct path *p, size_t first, struct buf *out) {
    buf_clear(out);
    for (size_t i = first; i < p->count; i++) {
        struct json_writer w;
        if (i > first)
            buf_add_byte(out, '.');
        json_writer_init(&w, out);
        json_put_string(&w, p->steps[i].name);
    }
}

static bool is_index(struct span name) {
    size_t n = 0;
    while (n < name.n && is_digit(name.p[n]))
        n++;
    return n > 0 && n == name.n;
}

/* -- rewriting ------------------------------------------------------------------------------- */

struct editor {
    const struct path *path;
    struct span value;
    struct span missing; /* the literal path to create below each match, or empty */
    bool is_missing_index;
    size_t changes, bytes_max;
    unsigned depth, embedded;
    bool is_too_large;
};

static void edit_value(struct editor *e, const struct json *v, struct span text,
                       struct path_state at, struct buf *out);

/* Appends a whole text, with the spaces around its value. */
static void edit_document(struct editor *e, const struct json *root, struct span text,
                          struct path_state at, struct buf *out) {
    const struct span value = json_trim(text);
    const size_t start = (size_t)(value.p - text.p);
    buf_add(out, text.p, start);
    edit_value(e, root, value, at, out);
    buf_add(out, value.p + value.n, text.n - start - value.n);
}

static void edit_string(struct editor *e, const struct json *v, struct span text,
                        struct path_state at, struct buf *out) {
    struct json *root =
        e->embedded < PATH_EMBEDDED_MAX ? json_parse_container(json_string(v)) : NULL;
    struct buf inner = {.max = SIZE_MAX};
    const size_t changes = e->changes;
    e->embedded++;
    if (root != NULL)
        edit_document(e, root, json_string(v), at, &inner);
    e->embedded--;
    struct json_writer w;
    json_writer_init(&w, out);
    if (e->changes > changes && !e->is_too_large)
        json_put_string(&w, buf_span(&inner));
    else
        buf_add_span(out, text);
    buf_release(&inner);
    json_free(root);
}

static void edit_items(struct editor *e, const struct json *v, struct span text,
                       struct path_state at, struct buf *out) {
    struct json_slice *slices = json_slices(v, text);
    size_t count = json_count(v), kept = 0;
    e->depth++;
    for (size_t i = 0; i < count && !e->is_too_large; i++) {
        struct path_state next = path_enter(e->path, at, v, i, PATH_EXACT);
        next.is_match |= at.is_match; /* a missing member is created in each item of an array */
        if (next.is_match && e->value.n == 0) {
            e->changes++;
            continue;
        }
        buf_add_span(out, slices[kept++ == 0 ? 0 : i].separator);
        buf_add_span(out, slices[i].name);
        edit_value(e, json_item(v, i), slices[i].value, next, out);
        e->is_too_large |= out->n > e->bytes_max;
    }
    e->depth--;
    if (kept > 0)
        buf_add_span(out, slices[count].separator);
    else
        buf_add_str(out, json_is(v, JSON_ARRAY) ? "[]" : "{}");
    free(slices);
}

static void edit_value(struct editor *e, const struct json *v, struct span text,
                       struct path_state at, struct buf *out) {
    const bool is_reached = at.is_match || at.open != 0;
    if (at.is_match && e->missing.n == 0) {
        buf_add_span(out, e->value);
        e->changes++;
    } else if (at.is_match &&
               (json_is(v, JSON_OBJECT) || (json_is(v, JSON_ARRAY) && e->is_missing_index))) {
        if (json_edit_set(text, e->missing, e->value, out) == OK)
            e->changes++;
        else
            buf_add_span(out, text);
    } else if (is_reached && json_is(v, JSON_STRING)) {
        edit_string(e, v, text, at, out);
    } else if (is_reached && json_count(v) > 0 && e->depth < DEPTH_MAX) {
        edit_items(e, v, text, at, out);
    } else {
        e->is_too_large |= is_reached && json_count(v) > 0;
        buf_add_span(out, text);
    }
}

/* Why nothing can be created below the first `reach` steps, or NULL. */
static const char *check_creation(const struct path *p, size_t reach, const struct json *root) {
    if (has_wildcard_from(p, reach, "*") || has_wildcard_from(p, 0, "**"))
        return "a path with a wildcard selects nothing; quote a name to create it";
    if (reach == 0 && path_is_celery_body(root))
        return "a new argument of a Celery task must be named as payload.kwargs.NAME";
    return NULL;
}

static enum err edit_selected(const struct path *p, const struct json *root, struct span text,
                              struct span value, struct buf *out, const char **ret_error) {
    const size_t reach = value.n > 0 ? path_reach(p, root) : p->count;
    const char *error = reach < p->count ? check_creation(p, reach, root) : NULL;
    if (error != NULL) {
        *ret_error = error;
        return ERR_INVALID;
    }
    struct path *prefix = prefix_new(p, reach);
    struct buf missing = {.max = SIZE_MAX}, result = {.max = SIZE_MAX};
    write_literal(p, reach, &missing);
    struct editor e = {.path = prefix,
                       .value = value,
                       .missing = buf_span(&missing),
                       .is_missing_index = reach < p->count && is_index(p->steps[reach].name),
                       .bytes_max = out->max - out->n};
    edit_document(&e, root, text, path_begin(prefix), &result);
    enum err err = e.is_too_large || result.n > e.bytes_max ? ERR_TOO_LARGE
                   : e.changes == 0 && value.n > 0          ? ERR_INVALID
                                                            : OK;
    if (err == OK)
        buf_add_span(out, buf_span(&result));
    buf_release(&result);
    buf_release(&missing);
    free(prefix);
    return err;
}

/* A path that names a value literally, or can create it, has no other meaning. */
enum err path_edit(const struct path *p, const struct json *root, struct span text,
                   struct span value, struct buf *out, const char **ret_error) {
    struct buf literal = {.max = SIZE_MAX};
    write_literal(p, 0, &literal);
    const bool exists = json_path_get(root, buf_span(&literal)) != NULL;
    enum err err = ERR_INVALID;
    if (value.n > 0 && (exists || !path_has_wildcard(p)))
        err = json_edit_set(text, buf_span(&literal), value, out);
    else if (exists)
        err = json_edit_remove(text, buf_span(&literal), out);
    buf_release(&literal);
    *ret_error = exists ? "a path leads to one of several members with the same name"
                        : "a path leads through a value that is neither object nor array, or past "
                          "the end of an array";
    return err == ERR_INVALID && !exists ? edit_selected(p, root, text, value, out, ret_error)
                                         : err;
}
