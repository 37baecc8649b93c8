#include "model/content/restore.h"

#include "base/json_edit.h"
#include "base/limits.h"
#include "model/content/mask.h"

#include <stdlib.h>

/* Beyond either limit, values count as new. */
enum { DEPTH_MAX = 64, LOOKUPS_MAX = 4 * 1024 * 1024 };

struct restorer {
    struct buf *out;
    size_t bytes_max; /* duplicate members could repeat a large value without limit */
    size_t lookups;
    bool is_masked;
};

/* A value before the edit. All zeros if there was none. */
struct counterpart {
    const struct json *shown, *original;
    struct span text; /* of the original */
};

static bool write_value(struct restorer *r, const struct json *v, struct counterpart old,
                        unsigned depth);

static bool has_placeholder(const struct json *v) {
    for (size_t i = 0; i < json_count(v); i++)
        if (has_placeholder(json_item(v, i)))
            return true;
    return mask_is_placeholder(v);
}

static size_t find_member(struct restorer *r, const struct json *v, size_t i,
                          const struct json *shown, size_t hint) {
    const size_t count = json_count(shown);
    if (r->lookups > LOOKUPS_MAX)
        return count;
    const size_t found = json_find(shown, json_name_at(v, i), hint);
    r->lookups += found == count ? count : (found + count - hint) % count;
    return found;
}

/* If the length changed, nobody can tell which item a placeholder stands for. */
static size_t find_item(const struct restorer *r, const struct json *v, size_t i,
                        const struct json *shown, size_t hint) {
    const size_t count = json_count(v), old_count = json_count(shown);
    if (count == old_count)
        return i;
    if (r->is_masked && has_placeholder(json_at(v, i)))
        return old_count;
    const size_t from_end = i + old_count >= count ? i + old_count - count : old_count;
    if (hint < old_count && json_is_identical(json_at(v, i), json_at(shown, hint)))
        return hint;
    return from_end < old_count && json_is_identical(json_at(v, i), json_at(shown, from_end))
               ? from_end
               : old_count;
}

static void write_name(const struct json *object, size_t i, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_put_string(&w, json_name_at(object, i));
    buf_add_byte(out, ':');
}

static bool write_items(struct restorer *r, const struct json *v, struct counterpart old,
                        unsigned depth) {
    struct json_slice *slices = json_slices(old.original, old.text);
    const size_t count = json_count(old.original);
    const bool is_object = json_is(v, JSON_OBJECT);
    bool ok = true;
    for (size_t i = 0, hint = 0; ok && i < json_count(v); i++) {
        const size_t j =
            is_object ? find_member(r, v, i, old.shown, hint) : find_item(r, v, i, old.shown, hint);
        const size_t model = i == 0 ? 0 : j > 0 && j < count ? j : count - 1;
        buf_add_span(r->out, i > 0 && model == 0 ? span_str(",") : slices[model].separator);
        struct counterpart item = {0};
        if (j < count) {
            item = (struct counterpart){json_item(old.shown, j), json_item(old.original, j),
                                        slices[j].value};
            buf_add_span(r->out, slices[j].name);
            hint = j + 1;
        } else if (is_object) {
            write_name(v, i, r->out);
        }
        ok = write_value(r, json_item(v, i), item, depth + 1) && r->out->n <= r->bytes_max;
    }
    buf_add_span(r->out, slices[count].separator);
    free(slices);
    return ok;
}

static bool has_same_shape(const struct json *a, const struct json *b) {
    if (json_kind_of(a) != json_kind_of(b) || json_count(a) != json_count(b))
        return false;
    for (size_t i = 0; json_is(a, JSON_OBJECT) && i < json_count(a); i++)
        if (!span_equal(json_name_at(a, i), json_name_at(b, i)))
            return false;
    return true;
}

static bool write_value(struct restorer *r, const struct json *v, struct counterpart old,
                        unsigned depth) {
    if (old.shown != NULL && json_is_identical(v, old.shown)) {
        buf_add_span(r->out, old.text);
        return true;
    }
    if (json_count(v) > 0 && json_count(old.shown) > 0 && depth < DEPTH_MAX &&
        json_kind_of(v) == json_kind_of(old.shown) && has_same_shape(old.shown, old.original))
        return write_items(r, v, old, depth);
    json_dump_exact(v, r->out);
    return !r->is_masked || !has_placeholder(v);
}

static struct json *parse(struct span text) {
    return json_parse_foreign(text, &(struct json_error){0});
}

bool restore_json(const struct json *edited, struct span shown, struct span original,
                  struct buf *out) {
    struct json *shown_root = parse(shown), *original_root = shown_root ? parse(original) : NULL;
    struct counterpart old = {0};
    struct span before = {0}, after = {0};
    if (original_root != NULL) {
        old = (struct counterpart){shown_root, original_root, json_trim(original)};
        before = span_of(original.p, (size_t)(old.text.p - original.p));
        after = span_of(old.text.p + old.text.n, original.n - before.n - old.text.n);
    }
    struct restorer r = {.out = out,
                         .bytes_max = out->n + 2 * original.n + LIMIT_PAYLOAD_ESCAPED,
                         .is_masked = !span_equal(shown, original)};
    buf_add_span(out, before);
    bool ok = write_value(&r, edited, old, 0);
    buf_add_span(out, after);
    json_free(shown_root);
    json_free(original_root);
    return ok;
}

bool restore_is_needed(struct span edited, struct span shown) {
    return span_equal(edited, shown) ||
           (edited.n > 0 && memmem(edited.p, edited.n, MASK_PLACEHOLDER, strlen(MASK_PLACEHOLDER)));
}

bool mask_restore(struct span edited, struct span shown, struct span original, struct buf *out) {
    const bool is_unchanged = span_equal(edited, shown);
    if (is_unchanged || !restore_is_needed(edited, shown)) {
        buf_add_span(out, is_unchanged ? original : edited);
        return true;
    }
    struct json *root = edited.n <= LIMIT_PAYLOAD_AT_ONCE ? parse(edited) : NULL;
    bool ok = root != NULL && restore_json(root, shown, original, out);
    json_free(root);
    return ok;
}
