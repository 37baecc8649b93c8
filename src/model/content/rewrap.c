#include "model/content/rewrap.h"

#include "base/gzip.h"
#include "base/json_edit.h"

static enum err wrap_in_envelope(const struct layer *l, struct span text, struct buf *out) {
    if (!span_is_utf8(text))
        return ERR_INVALID;
    struct buf string = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &string);
    json_put_string(&w, text);
    enum err err =
        json_edit_set(l->text, span_str(wrapper_member(l->wrapper)), buf_span(&string), out);
    buf_release(&string);
    return err;
}

static enum err wrap(const struct layer *l, struct span text, struct buf *out) {
    if (wrapper_member(l->wrapper) != NULL)
        return wrap_in_envelope(l, text, out);
    if (l->wrapper != WRAPPER_BASE64)
        return gzip_deflate(text, l->wrapper == WRAPPER_GZIP, out);
    base64_encode(text, out);
    return OK;
}

enum err content_rewrap(const struct layers *c, size_t i, struct span text, struct buf *out) {
    if (span_equal(text, c->layers[i].text)) { /* compressing it again could change the bytes */
        text = c->layers[0].text;
        i = 0;
    }
    if (i == 0) {
        if (text.n > out->max - out->n)
            return ERR_TOO_LARGE;
        buf_add_span(out, text);
        return OK;
    }
    struct buf outer = {.max = SIZE_MAX};
    enum err err = wrap(&c->layers[i - 1], text, &outer);
    if (err == OK)
        err = content_rewrap(c, i - 1, buf_span(&outer), out);
    buf_release(&outer);
    return err;
}
