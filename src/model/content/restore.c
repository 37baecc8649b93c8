#include "model/content/restore.h"

#include "model/mask.h"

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

static struct json *parse(struct span text) {
    struct json_error ignored;
    return text.n > 0 && text.n <= MASK_PAYLOAD_BYTES ? json_parse_foreign(text, &ignored) : NULL;
}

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
