#include "model/mask.h"

#include "base/glob.h"
#include "base/json_edit.h"

enum { DEPTH_MAX = 32 }; /* deeper values on a masked path are hidden whole */

static bool remove_prefix(struct span *text, const char *prefix) {
    size_t n = strlen(prefix);
    if (text->n < n || memcmp(text->p, prefix, n) != 0)
        return false;
    *text = span_of(text->p + n, text->n - n);
    return true;
}

/* -- the policy member ----------------------------------------------------------------------- */

static bool is_valid_entry(struct span entry) {
    if (entry.n > MASK_PATH_BYTES)
        return false;
    /* Quotes and brackets would match literally, so "items[*].card" would silently hide nothing. */
    for (size_t i = 0; i < entry.n; i++)
        if (entry.p[i] < ' ' || entry.p[i] == '"' || entry.p[i] == '[')
            return false;
    if (remove_prefix(&entry, "header."))
        return entry.n > 0;
    return span_equal_str(entry, "payload") ||
           (remove_prefix(&entry, "payload.") && json_path_is_valid(entry));
}

void mask_check(const struct json *mask, struct field_errors *errors) {
    if (!json_is(mask, JSON_ARRAY) || json_count(mask) > MASK_PATHS_MAX) {
        field_error_add(errors, "", "mask", "wrong_type", "must be an array of at most %d paths",
                        MASK_PATHS_MAX);
        return;
    }
    for (size_t i = 0; i < json_count(mask); i++)
        if (!json_is(json_at(mask, i), JSON_STRING) ||
            !is_valid_entry(json_string(json_at(mask, i))))
            field_error_add(
                errors, "", "mask", "out_of_range",
                "entry %zu must be payload, payload.PATH or header.NAME, without quotes "
                "or brackets, and at most %d bytes",
                i, MASK_PATH_BYTES);
}

static bool has_entry(const struct json *mask, struct span entry) {
    for (size_t i = 0; i < json_count(mask); i++)
        if (span_equal(json_string(json_at(mask, i)), entry))
            return true;
    return false;
}

bool mask_includes(const struct json *mask, const struct json *other) {
    for (size_t i = 0; i < json_count(other); i++)
        if (!has_entry(mask, json_string(json_at(other, i))))
            return false;
    return true;
}

static bool covers(const struct json *mask, struct span entry) {
    return has_entry(mask, entry) ||
           has_entry(mask, span_str(remove_prefix(&entry, "header.") ? "header.*" : "payload"));
}

bool mask_merge(const struct json *mask, const struct json *other, struct buf *out) {
    size_t count = json_count(mask);
    for (size_t i = 0; i < json_count(other); i++)
        count += !covers(mask, json_string(json_at(other, i)));
    if (count == json_count(mask))
        return false;
    if (count > MASK_PATHS_MAX) {
        buf_add_str(out, "[\"payload\",\"header.*\"]");
        return true;
    }
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '[');
    for (size_t i = 0; i < json_count(mask); i++)
        json_put_string(&w, json_string(json_at(mask, i)));
    for (size_t i = 0; i < json_count(other); i++)
        if (!covers(mask, json_string(json_at(other, i))))
            json_put_string(&w, json_string(json_at(other, i)));
    json_end(&w, ']');
    return true;
}

/* -- copying arrays and objects -------------------------------------------------------------- */

/* Writes the punctuation and name before item i of a container, and returns the item. */
static const struct json *begin_item(const struct json *container, size_t i, struct buf *out) {
    if (json_is(container, JSON_ARRAY)) {
        buf_add_byte(out, i > 0 ? ',' : '[');
        return json_at(container, i);
    }
    struct json_writer w;
    buf_add_byte(out, i > 0 ? ',' : '{');
    json_writer_init(&w, out);
    json_put_string(&w, json_name_at(container, i));
    buf_add_byte(out, ':');
    return json_member_at(container, i);
}

static void end_container(const struct json *container, struct buf *out) {
    buf_add_byte(out, json_is(container, JSON_ARRAY) ? ']' : '}');
}

/* -- masking --------------------------------------------------------------------------------- */

/* The remainders of the paths that lead to a value. */
struct paths {
    struct span rest[MASK_PATHS_MAX];
    size_t count;
    bool is_match; /* a path ends at the value */
    bool is_flat;  /* header names: a dot is no separator */
};

static struct paths paths_of(const struct json *mask, const char *prefix) {
    struct paths paths = {0};
    for (size_t i = 0; i < json_count(mask); i++) {
        struct span entry = json_string(json_at(mask, i));
        if (remove_prefix(&entry, prefix))
            paths.rest[paths.count++] = entry;
    }
    return paths;
}

static bool is_index(struct span name) {
    for (size_t i = 0; i < name.n; i++)
        if (name.p[i] < '0' || name.p[i] > '9')
            return span_equal_str(name, "*");
    return true;
}

/* A path applies to all items of an array, even if it names an index: a patch can shift items. */
static void descend(const struct paths *paths, const struct json *container, size_t item,
                    struct paths *ret) {
    bool is_array = json_is(container, JSON_ARRAY);
    ret->count = 0;
    ret->is_match = ret->is_flat = false;
    for (size_t i = 0; i < paths->count; i++) {
        struct span path = paths->rest[i];
        const uint8_t *dot = paths->is_flat ? NULL : memchr(path.p, '.', path.n);
        struct span name = dot ? span_of(path.p, (size_t)(dot - path.p)) : path;
        if (is_array && !is_index(name))
            ret->rest[ret->count++] = path;
        else if (!is_array && !glob_match(name, json_name_at(container, item)))
            continue;
        else if (dot)
            ret->rest[ret->count++] = span_of(dot + 1, path.n - name.n - 1);
        else
            ret->is_match = true;
    }
}

/* A string may be an encoded object that contains the masked field. */
static bool may_embed_object(const struct json *v) {
    struct span text = json_is(v, JSON_STRING) ? json_string(v) : (struct span){0};
    return text.n > 0 && memchr(text.p, '{', text.n) != NULL;
}

/* True if it hid anything. */
static bool write_masked(const struct json *v, const struct paths *paths, unsigned depth,
                         struct buf *out) {
    if (paths->is_match || (paths->count > 0 && (depth == DEPTH_MAX || may_embed_object(v)))) {
        buf_add_str(out, "\"" MASK_PLACEHOLDER "\"");
        return true;
    }
    if (paths->count == 0 || json_count(v) == 0) {
        json_dump_exact(v, out);
        return false;
    }
    bool is_masked = false;
    for (size_t i = 0; i < json_count(v); i++) {
        struct paths inner;
        descend(paths, v, i, &inner);
        is_masked |= write_masked(begin_item(v, i, out), &inner, depth + 1, out);
    }
    end_container(v, out);
    return is_masked;
}

static struct json *parse(struct span text) {
    struct json_error ignored;
    return text.n > 0 && text.n <= MASK_PAYLOAD_BYTES ? json_parse_foreign(text, &ignored) : NULL;
}

static bool mask_text(struct span text, const struct paths *paths, const char *fallback,
                      struct buf *out) {
    if (text.n == 0 || (paths->count == 0 && !paths->is_match))
        return false;
    struct json *root = paths->is_match ? NULL : parse(text);
    if (root == NULL) {
        buf_add_str(out, fallback);
        return true;
    }
    bool is_masked = write_masked(root, paths, 0, out);
    json_free(root);
    return is_masked;
}

bool mask_payload(const struct json *mask, struct span payload, struct buf *out) {
    struct paths paths = paths_of(mask, "payload.");
    paths.is_match = has_entry(mask, span_str("payload"));
    return mask_text(payload, &paths, MASK_PLACEHOLDER, out);
}

bool mask_headers(const struct json *mask, struct span headers, struct buf *out) {
    struct paths paths = paths_of(mask, "header.");
    paths.is_flat = true;
    return mask_text(headers, &paths, "{\"*\":\"" MASK_PLACEHOLDER "\"}", out);
}

bool mask_decoded(const struct json *mask, struct span json, bool is_numbered, struct buf *out) {
    struct paths paths = paths_of(mask, "payload.");
    paths.is_match = has_entry(mask, span_str("payload"));
    for (size_t i = 0; is_numbered && i < paths.count; i++) {
        const uint8_t *dot = memchr(paths.rest[i].p, '.', paths.rest[i].n);
        if (dot != NULL)
            paths.rest[i].n = (size_t)(dot - paths.rest[i].p);
        paths.is_match |= !is_index(paths.rest[i]);
    }
    return mask_text(json, &paths, "\"" MASK_PLACEHOLDER "\"", out);
}

bool mask_covers_payload(const struct json *mask) {
    return has_entry(mask, span_str("payload")) || paths_of(mask, "payload.").count > 0;
}

bool mask_is_placeholder(const struct json *value) {
    return json_is(value, JSON_STRING) && span_equal_str(json_string(value), MASK_PLACEHOLDER);
}

bool mask_hides_path(const struct json *masked, struct span path) {
    for (size_t n = 1; n <= path.n; n++)
        if ((n == path.n || path.p[n] == '.') &&
            mask_is_placeholder(json_path_get(masked, span_of(path.p, n))))
            return true;
    return false;
}

/* -- restoring ------------------------------------------------------------------------------- */

/* The counterpart in `other` of item i of `container`, or NULL. Arrays must be equally long. */
static const struct json *counterpart(const struct json *container, size_t i,
                                      const struct json *other) {
    if (json_is(container, JSON_OBJECT))
        return json_get(other, (const char *)json_name_at(container, i).p);
    return json_is(other, JSON_ARRAY) && json_count(other) == json_count(container)
               ? json_at(other, i)
               : NULL;
}

/* The way from the root to an edited value, innermost step first. NULL is the root. */
struct step {
    const struct step *outer;
    const struct json *container;
    size_t item;
};

static const struct json *follow(const struct step *step, const struct json *root) {
    return step ? counterpart(step->container, step->item, follow(step->outer, root)) : root;
}

static bool write_restored(const struct json *v, const struct step *at, const struct json *shown,
                           const struct json *original, struct buf *out) {
    if (mask_is_placeholder(v)) {
        const struct json *hidden = follow(at, original);
        /* Duplicate members could repeat a large value without limit. */
        if (hidden == NULL || !mask_is_placeholder(follow(at, shown)) ||
            out->n > 2 * MASK_PAYLOAD_BYTES)
            return false;
        json_dump_exact(hidden, out);
        return true;
    }
    if (json_count(v) == 0) {
        json_dump_exact(v, out);
        return true;
    }
    for (struct step step = {at, v, 0}; step.item < json_count(v); step.item++)
        if (!write_restored(begin_item(v, step.item, out), &step, shown, original, out))
            return false;
    end_container(v, out);
    return true;
}

bool mask_restore(struct span edited, struct span shown, struct span original, struct buf *out) {
    if (span_equal(edited, shown)) {
        buf_add_span(out, original);
        return true;
    }
    if (edited.n == 0 ||
        memmem(edited.p, edited.n, MASK_PLACEHOLDER, strlen(MASK_PLACEHOLDER)) == NULL) {
        buf_add_span(out, edited);
        return true;
    }
    struct json *edited_root = parse(edited), *shown_root = parse(shown),
                *original_root = parse(original);
    bool is_restored =
        edited_root && write_restored(edited_root, NULL, shown_root, original_root, out);
    json_free(edited_root);
    json_free(shown_root);
    json_free(original_root);
    return is_restored;
}
