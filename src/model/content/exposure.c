#include "model/content/exposure.h"

#include "base/json_edit.h"
#include "base/limits.h"
#include "model/content/path.h"
#include "model/triage.h"

void exposure_init(struct exposure *x, struct message_reader *r, const struct message_view *shown) {
    *x = (struct exposure){.headers = json_parse_container(shown->headers)};
    x->has_schema_header = json_get(x->headers, SCHEMA_ID_HEADER) != NULL;
    const struct layers *c = reader_content(r);
    for (size_t i = 0; i < c->count; i++) {
        x->roots[i] = c->layers[i].root ? json_parse_container(c->layers[i].text) : NULL;
        x->wrappers[i] = c->layers[i].wrapper;
    }
    if (shown->decoded != NULL)
        memcpy(x->schema_id, shown->decoded->frame.schema_id, sizeof x->schema_id);
}

void exposure_release(struct exposure *x) {
    json_free(x->headers);
    for (size_t i = 0; i < CONTENT_LAYERS_MAX; i++)
        json_free(x->roots[i]);
}

void exposure_apply(struct exposure *x, const struct content_edit *edit,
                    struct span shown_headers) {
    struct buf patched = {.max = LIMIT_HEADERS_OF_AMQP};
    const char *ignored;
    if (edit->has_headers ||
        (edit->patch.n > 0 && patch_apply(edit->patch, shown_headers, (struct span){0}, &patched,
                                          NULL, &ignored) == OK)) {
        json_free(x->headers);
        x->headers = json_parse_container(edit->has_headers ? edit->headers : buf_span(&patched));
    }
    buf_release(&patched);
}

/* True if `after` has a visible value where `before` has a placeholder. */
static bool uncovers(const struct json *before, const struct json *after) {
    if (mask_is_placeholder(before))
        return !mask_is_placeholder(after);
    if (json_count(before) == 0 || !json_is(after, json_kind_of(before)))
        return false;
    for (size_t i = 0, hint = 0; i < json_count(before); i++) {
        const bool is_leaf = json_count(json_item(before, i)) == 0;
        if (is_leaf && !mask_is_placeholder(json_item(before, i)))
            continue;
        const size_t j =
            json_is(before, JSON_ARRAY) ? i : json_find(after, json_name_at(before, i), hint);
        if (j >= json_count(after))
            continue;
        if (uncovers(json_item(before, i), json_item(after, j)))
            return true;
        hint = j + 1;
    }
    return false;
}

/* A new header takes effect when the copy is collected from a broker again. */
static bool has_same_schema(const struct exposure *a, const struct exposure *b) {
    return strcmp(a->schema_id, b->schema_id) == 0 &&
           (a->has_schema_header || !b->has_schema_header);
}

const char *exposure_check(const struct exposure *before, const struct exposure *after,
                           bool is_new_payload) {
    static const char uncovered[] =
        "it would uncover a copy of a masked value, such as a header that quotes it or "
        "Celery's kwargsrepr; remove that copy too";
    if (uncovers(before->headers, after->headers))
        return uncovered;
    if (is_new_payload)
        return NULL;
    if (!has_same_schema(before, after))
        return "the schema of a masked payload cannot be changed";
    for (size_t i = 0; i < CONTENT_LAYERS_MAX; i++) {
        const bool is_task = path_is_celery_body(before->roots[i]);
        if (before->wrappers[i] != after->wrappers[i] ||
            (is_task && !path_is_celery_body(after->roots[i])))
            return "a masked payload must keep its wrappers and, for Celery, its three parts";
        /* In any other document, the paths alone decide what is hidden. */
        if ((is_task || before->wrappers[i] != WRAPPER_NONE) &&
            uncovers(before->roots[i], after->roots[i]))
            return uncovered;
    }
    return NULL;
}
