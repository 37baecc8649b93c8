#include "model/content/reader.h"

#include "model/content/error_mask.h"
#include "model/metadata/metadata.h"
#include "model/metadata/value.h"

#include <stdlib.h>

enum { SCRATCH_KEPT_BYTES = 256 * 1024 };

void reader_close(struct message_reader *r) {
    content_release(&r->content);
    json_free(r->headers);
    r->headers = NULL;
    if (r->quotes.has_mask)
        quotes_release(&r->quotes);
    r->stored_headers.max = r->masked_headers.max = SIZE_MAX;
    buf_clear(&r->stored_headers);
    buf_clear(&r->masked_headers);
    for (size_t i = 0; i < sizeof r->scratch / sizeof *r->scratch; i++)
        buf_trim(&r->scratch[i], SCRATCH_KEPT_BYTES);
}

void reader_release(struct message_reader *r) {
    reader_close(r);
    buf_release(&r->stored_headers);
    buf_release(&r->masked_headers);
    payload_decoder_release(&r->decoder);
    for (size_t i = 0; i < sizeof r->scratch / sizeof *r->scratch; i++)
        buf_release(&r->scratch[i]);
}

const struct layers *reader_content(struct message_reader *r) {
    if (r->content.count == 0 && r->source.p == NULL) /* it was too large to read */
        content_open_opaque(&r->content, r->source);
    else if (r->content.count == 0)
        content_open(&r->content, r->source);
    return &r->content;
}

const struct json *reader_headers(struct message_reader *r) {
    if (r->headers == NULL)
        r->headers = json_parse_container(r->header_text);
    return r->headers;
}

/* Bytes with a schema are hidden whole, even if they happen to be valid JSON. */
static bool mask_payload(struct message_reader *r, struct message_view *m,
                         const struct mask *mask) {
    const bool has_value = m->decoded != NULL && !m->decoded->is_error;
    if (r->source.n > MASK_PAYLOAD_BYTES || (m->decoded != NULL && !has_value))
        content_open_opaque(&r->content, r->source);
    else
        (void)reader_content(r);
    const bool is_numbered = has_value && m->decoded->format == PAYLOAD_PROTOBUF;
    const struct layer *last = content_last(&r->content);
    r->quotes.is_unread =
        r->content.error != NULL || (last->root == NULL && last->text.n > MASK_PAYLOAD_BYTES);
    r->quotes.is_incomplete =
        r->quotes.is_unread || (last->root == NULL && content_is_unreadable(last->text));
    /* Without its schema, the words of a broker's binary record are not its values. */
    r->quotes.is_unread |= r->quotes.is_incomplete && (m->decoded != NULL || m->provenance.n > 0);
    const bool is_masked = mask_content(mask, &r->content, is_numbered, &r->quotes.hidden);
    const struct layer *first = &r->content.layers[0];
    r->source = first->text;
    m->payload = m->decoded != NULL ? span_str(MASK_PLACEHOLDER) : first->text;
    if (has_value)
        m->decoded->text = first->root != NULL ? first->text : span_str("\"" MASK_PLACEHOLDER "\"");
    return is_masked || m->decoded != NULL;
}

/* Notes no hidden values, because the frames of the error would be among them. */
static void hide_payload(struct message_reader *r, struct message_view *m) {
    content_release(&r->content);
    r->source = m->payload = span_str(MASK_PLACEHOLDER);
    if (m->decoded != NULL && !m->decoded->is_error)
        m->decoded->text = span_str("\"" MASK_PLACEHOLDER "\"");
    m->is_masked = true;
}

/* A collected letter may have its headers only in the envelope. */
static struct span stored_headers(struct message_reader *r, const struct message_view *m) {
    if (m->headers.n > 0 || m->provenance.n == 0)
        return m->headers;
    const struct span list = metadata_unpack(m->envelope).headers;
    if (list.n > 0)
        headers_to_json(list, NULL, &r->stored_headers);
    return buf_span(&r->stored_headers);
}

/* The JSON view has only the first header of a name. True if the mask matches a later one. */
static bool note_repeated_headers(struct message_reader *r, struct span list,
                                  const struct mask *mask) {
    if (mask->headers.count == 0 || list.n == 0)
        return false;
    bool *omitted = headers_find_omitted(list);
    struct buf object = {.max = SIZE_MAX}, unused = {.max = SIZE_MAX};
    bool is_masked = false;
    struct typed_header h;
    for (size_t i = 0; typed_header_next(&list, &h); i++) {
        if (!omitted[i])
            continue;
        buf_clear(&object);
        buf_clear(&unused);
        buf_add_byte(&object, '{');
        /* Only a wildcard can match a name that is not text. */
        const struct span name = span_is_utf8(h.name) ? h.name : span_str("?");
        value_to_json(&(struct value){.type = VALUE_STRING, .bytes = name}, &object);
        buf_add_byte(&object, ':');
        value_to_json(&h.value, &object);
        buf_add_byte(&object, '}');
        is_masked |= mask_headers(mask, buf_span(&object), false, &unused, &r->quotes.hidden);
    }
    buf_release(&object);
    buf_release(&unused);
    free(omitted);
    return is_masked;
}

static void mask_message(struct message_reader *r, struct message_view *m,
                         const struct mask *mask) {
    r->quotes.has_mask = true;
    r->quotes.hides_errors = mask->hides_errors;
    const bool has_error_in_payload = mask->hides_errors && error_mask_hides_payload(mask, m);
    const bool is_payload_masked = mask->payload.count > 0 && mask_payload(r, m, mask);
    if (has_error_in_payload)
        hide_payload(r, m);
    r->quotes.is_incomplete |= m->is_emptied;
    const struct span headers = m->headers = stored_headers(r, m);
    const bool is_header_masked =
        mask_headers(mask, headers, is_payload_masked, &r->masked_headers, &r->quotes.hidden);
    if (is_header_masked)
        m->headers = buf_span(&r->masked_headers);
    m->is_masked |= is_payload_masked || is_header_masked;
    m->is_masked |= note_repeated_headers(r, metadata_unpack(m->envelope).headers, mask);
    m->is_masked |=
        quotes_hide_in_message(&r->quotes, mask, m, is_header_masked ? headers : (struct span){0});
}

void reader_open(struct message_reader *r, struct message_view *m, const struct mask *mask) {
    reader_close(r);
    r->source = m->decoded != NULL && !m->decoded->is_error ? m->decoded->text : m->payload;
    if (!mask_is_empty(mask))
        mask_message(r, m, mask);
    r->header_text = m->headers;
}

static void show_text(struct message_reader *r, struct span text) {
    struct decoded_payload *p = &r->unwrapped;
    p->format = PAYLOAD_TEXT;
    p->is_error = text.n > DECODE_PAYLOAD_BYTES_MAX || !span_is_utf8(text);
    if (p->is_error) {
        p->text = span_str("the content is binary or too large to show");
        return;
    }
    struct json_writer w;
    buf_release(&r->decoder.text);
    buf_init(&r->decoder.text, SIZE_MAX);
    json_writer_init(&w, &r->decoder.text);
    json_put_string(&w, text);
    p->text = buf_span(&r->decoder.text);
}

void reader_unwrap(struct message_reader *r, struct message_view *m) {
    if (m->decoded != NULL ||
        (r->content.count == 0 && (r->source.p == NULL || !content_may_be_wrapped(r->source))))
        return;
    const struct layers *c = reader_content(r);
    if (c->count == 1 && c->error == NULL)
        return;
    const struct layer *last = content_last(c);
    struct decoded_payload *p = m->decoded = &r->unwrapped;
    *p = (struct decoded_payload){.frame.data = last->text, .wrapped = c};
    if (c->error != NULL) {
        p->is_error = true;
        p->text = span_str(c->error);
    } else if (last->root != NULL) {
        p->format = PAYLOAD_JSON;
        payload_decode(&r->decoder, (struct span){0}, p);
    } else {
        show_text(r, last->text);
    }
    p->cost_bytes += c->cost_bytes;
}
