#include "model/content/edit.h"

#include "base/json_edit.h"
#include "base/limits.h"
#include "model/content/restore.h"
#include "model/content/rewrap.h"
#include "model/schema/encode.h"
#include "model/triage.h"

#include <stdarg.h>
#include <stdio.h>

void edited_content_init(struct edited_content *c, const struct message_view *original,
                         size_t payload_bytes_max) {
    *c = (struct edited_content){.field = "patch"};
    buf_init(&c->headers, LIMIT_HEADERS_OF_AMQP);
    buf_init(&c->payload,
             original->payload.n > payload_bytes_max ? original->payload.n : payload_bytes_max);
}

void edited_content_release(struct edited_content *c) {
    buf_release(&c->headers);
    buf_release(&c->payload);
}

/* -- errors ---------------------------------------------------------------------------------- */

enum err edited_content_refuse(struct edited_content *c, const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(c->error, sizeof c->error, format, args);
    va_end(args);
    return ERR_INVALID;
}

static enum err refuse_placeholder(struct edited_content *c) {
    return edited_content_refuse(c, "must keep each " MASK_PLACEHOLDER
                                    " in its place or replace it; or use a patch");
}

/* The names within a masked value are masked too, so the path ends at a placeholder. */
static enum err refuse_violation(const struct edit_source *s, const struct violation *v,
                                 struct edited_content *c) {
    const size_t root = strlen("payload."), length = strlen(v->path);
    const struct json *shown = reader_content(s->reader)->layers[0].root;
    size_t n = s->shown->is_masked && shown == NULL ? root - 1 : length;
    for (size_t i = root; s->shown->is_masked && i < n; i++)
        if (v->path[i] == '.' &&
            mask_is_placeholder(json_path_get(shown, span_of(v->path + root, i - root))))
            n = i;
    return edited_content_refuse(c, "%.*s%s %s", (int)n, v->path,
                                 n < length ? " has a masked part that" : "", v->reason);
}

static enum err add_limited(struct buf *out, struct span text) {
    if (text.n > out->max - out->n)
        return ERR_TOO_LARGE;
    buf_add_span(out, text);
    return OK;
}

/* -- schemas --------------------------------------------------------------------------------- */

static bool is_json(struct span text) {
    struct json *root = json_parse_container(text);
    json_free(root);
    return root != NULL;
}

/* The decoded form that changes apply to, or NULL if they apply to the payload itself. A source that is
 * configured for Protobuf may also hold JSON. */
static const struct decoded_payload *record_of(const struct message_view *m) {
    const struct decoded_payload *p = m->decoded;
    const bool is_binary = p != NULL && p->format != PAYLOAD_UNKNOWN && p->format != PAYLOAD_JSON;
    return is_binary && p->is_error && m->payload.n <= LIMIT_PAYLOAD_ESCAPED && is_json(m->payload)
               ? NULL
               : p;
}

static enum err check_editable(const struct decoded_payload *p, struct edited_content *c) {
    if (p != NULL && (p->format == PAYLOAD_PROTOBUF || p->format == PAYLOAD_AMQP))
        return edited_content_refuse(
            c, "the fields of %s payload cannot be edited; replace the whole payload instead",
            p->format == PAYLOAD_PROTOBUF ? "a Protobuf" : "an AMQP-encoded");
    if (p != NULL && p->is_error)
        return edited_content_refuse(c, "the payload cannot be decoded: %.*s",
                                     (int)span_cut_utf8(p->text, 200).n, (const char *)p->text.p);
    return OK;
}

/* The text that changes apply to. A JSON record keeps its own spaces and escapes. */
static struct span text_of(const struct message_view *m, const struct decoded_payload *p) {
    return p == NULL ? m->payload : p->format == PAYLOAD_JSON ? p->frame.data : p->text;
}

/* Turns the changed text into the payload. */
static enum err finish_payload(const struct edit_source *s, const struct decoded_payload *p,
                               struct span text, struct edited_content *c) {
    const struct span payload = s->original->payload;
    struct violation violation;
    if (p == NULL)
        return s->record_schema.n == 0 || span_equal(text, payload) ||
                       payload_check_json_record(s->record_schema, payload, text, &violation)
                   ? add_limited(&c->payload, text)
                   : refuse_violation(s, &violation, c);
    struct buf encoded = {.max = SIZE_MAX};
    enum err err = payload_encode(p, payload, text, &encoded, &violation)
                       ? add_limited(&c->payload, buf_span(&encoded))
                       : refuse_violation(s, &violation, c);
    buf_release(&encoded);
    return err;
}

/* -- the kinds of edit ----------------------------------------------------------------------- */

static enum err apply_patch(struct span patch, const struct edit_source *s,
                            struct edited_content *c) {
    const struct message_view *m = s->original;
    const bool has_payload = patch_changes_payload(patch);
    const struct decoded_payload *p = has_payload ? record_of(m) : NULL;
    enum err err = check_editable(p, c);
    if (err != OK)
        return err;
    if (s->shown->is_masked && mask_has_placeholder(patch))
        return edited_content_refuse(c, "it would send " MASK_PLACEHOLDER
                                        " as data; set each changed member by its own path");
    struct buf text = {.max = p != NULL ? LIMIT_PAYLOAD_ESCAPED : c->payload.max};
    const char *error;
    err = patch_apply(patch, m->headers, text_of(m, p), &c->headers, &text, &error);
    if (err == OK)
        err = finish_payload(s, p, buf_span(&text), c);
    else if (err == ERR_INVALID)
        err = edited_content_refuse(c, "%s", error);
    buf_release(&text);
    return err;
}

static enum err merge_layer(struct span edited, const struct layer *shown,
                            const struct layer *original, struct buf *out,
                            struct edited_content *c) {
    if (shown->root == NULL || original->root == NULL)
        return mask_restore(edited, shown->text, original->text, out) ? OK : refuse_placeholder(c);
    struct json_error error;
    struct json *root = json_parse_foreign(edited, &error);
    if (root == NULL)
        return edited_content_refuse(c, "is not JSON: line %d, column %d: %s", error.line,
                                     error.column, error.text);
    bool ok = restore_json(root, shown->text, original->text, out);
    json_free(root);
    return ok ? OK : refuse_placeholder(c);
}

/* Otherwise a client has seen, and sends back, the outermost layer. */
static bool is_shown_unwrapped(struct span payload) {
    return payload.n <= LIMIT_PAYLOAD_AT_ONCE && content_may_be_wrapped(payload);
}

/* The decoded value is that of the schema, or else the innermost layer that is shown. */
static enum err replace_decoded(struct span edited, const struct edit_source *s,
                                struct edited_content *c) {
    const struct decoded_payload *p = record_of(s->original);
    enum err err = check_editable(p, c);
    if (err != OK)
        return err;
    if (edited.n > LIMIT_PAYLOAD_ESCAPED || s->original->payload.n > LIMIT_PAYLOAD_ESCAPED)
        return ERR_TOO_LARGE;
    struct layers original;
    content_open(&original, text_of(s->original, p));
    const struct layers *shown = s->shown->is_masked ? reader_content(s->reader) : &original;
    const size_t i = p != NULL ? 0 : shown->count - 1;
    struct buf merged = {.max = SIZE_MAX}, text = {.max = SIZE_MAX};
    if (p == NULL && original.error != NULL)
        err = edited_content_refuse(c, "the payload cannot be decoded: %s", original.error);
    else if (i > 0 && !is_shown_unwrapped(s->original->payload))
        err = edited_content_refuse(
            c, "the content of the payload's wrappers cannot be shown; use a patch");
    else
        err = merge_layer(edited, &shown->layers[i], &original.layers[i], &merged, c);
    if (err == OK && content_rewrap(&original, i, buf_span(&merged), &text) != OK)
        err = edited_content_refuse(c, "cannot be put back into the payload's wrappers");
    if (err == OK)
        err = finish_payload(s, p, buf_span(&text), c);
    buf_release(&text);
    buf_release(&merged);
    content_release(&original);
    return err;
}

static enum err replace_raw(const struct edit_source *s, struct span edited, struct span shown,
                            struct span original, struct buf *out, struct edited_content *c) {
    if (!s->shown->is_masked)
        return add_limited(out, edited);
    struct buf restored = {.max = SIZE_MAX};
    enum err err = mask_restore(edited, shown, original, &restored)
                       ? add_limited(out, buf_span(&restored))
                       : refuse_placeholder(c);
    buf_release(&restored);
    return err;
}

static enum err replace(const struct content_edit *edit, const struct edit_source *s,
                        struct edited_content *c) {
    const struct message_view *m = s->original;
    c->field = "headers";
    enum err err = edit->has_headers ? replace_raw(s, edit->headers, s->shown->headers, m->headers,
                                                   &c->headers, c)
                                     : add_limited(&c->headers, m->headers);
    if (c->headers.n > LIMIT_HEADERS && c->headers.n > m->headers.n)
        return ERR_TOO_LARGE;
    if (err != OK || !edit->has_payload)
        return err != OK ? err : add_limited(&c->payload, m->payload);
    c->field = edit->is_decoded ? "payload_decoded" : "payload";
    if (edit->is_decoded)
        return replace_decoded(edit->payload, s, c);
    c->is_new_payload = !restore_is_needed(edit->payload, s->shown->payload);
    return replace_raw(s, edit->payload, s->shown->payload, m->payload, &c->payload, c);
}

enum err content_edit_apply(const struct content_edit *edit, const struct edit_source *source,
                            struct edited_content *out) {
    enum err err =
        edit->patch.n > 0 ? apply_patch(edit->patch, source, out) : replace(edit, source, out);
    if (err == ERR_TOO_LARGE)
        (void)edited_content_refuse(out, "the original or the patched message is too large");
    return err;
}
