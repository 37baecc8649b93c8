#include "diagnosis/fingerprint/safe_title.h"

#include "base/ascii.h"
#include "base/base64.h"
#include "diagnosis/fingerprint/title.h"
#include "diagnosis/fingerprint/vocabulary.h"
#include "model/content/error_mask.h"
#include "model/metadata/metadata.h"
#include "model/schedule/definition.h"

#define HIDDEN "*"

enum { LINE_PREFIX_BYTES = 60, PROSE_BYTES_MIN = 256 };

struct values {
    const struct failure_facts *facts;
    struct span handler; /* its name alone */
    struct redactor hidden;
    struct buf short_values; /* those that a redactor ignores, each after its length */
    struct buf parts;        /* the words of the other values, separated by spaces */
};

/* -- the values of JSON ------------------------------------------------------------------------ */

static bool has_first_line(struct span value, struct span text) {
    const uint8_t *end = text.n > 0 ? memchr(text.p, '\n', text.n) : NULL;
    text = span_cut_utf8(span_of(text.p, end != NULL ? (size_t)(end - text.p) : text.n),
                         LINE_PREFIX_BYTES);
    return text.n > 0 && value.n >= text.n && memmem(value.p, value.n, text.p, text.n) != NULL;
}

static bool is_the_error(const struct values *v, struct span value) {
    return has_first_line(value, v->facts->error) || has_first_line(value, v->facts->detail) ||
           span_equal(value, v->facts->error_class);
}

/* Removes the next word from `rest`, with the separators before it. False if there is none. */
static bool next_word(struct span *rest, struct span *ret) {
    size_t start = 0;
    while (start < rest->n && !title_is_word_byte(rest->p[start]))
        start++;
    size_t end = start;
    while (end < rest->n && title_is_word_byte(rest->p[end]))
        end++;
    if (end == start)
        return false;
    *ret = span_of(rest->p + start, end - start);
    *rest = span_of(rest->p + end, rest->n - end);
    return true;
}

/* An error may quote a surname, or the token of "Bearer TOKEN". A long text has most ordinary words, so those do not count there. */
static void add_parts(struct values *v, struct span text) {
    for (struct span rest = text, word; next_word(&rest, &word);) {
        bool counts = text.n < PROSE_BYTES_MIN;
        for (size_t i = 0; !counts && i < word.n; i++)
            counts = !is_lower(word.p[i]);
        if (counts && word.n >= REDACT_BYTES_MIN) {
            buf_add_span(&v->parts, word);
            buf_add_byte(&v->parts, ' ');
        }
    }
}

static void add_scalar(struct values *v, const struct json *value) {
    struct buf text = {.max = SIZE_MAX};
    if (json_is(value, JSON_STRING))
        buf_add_span(&text, json_string(value));
    else if (json_is(value, JSON_INTEGER) || json_is(value, JSON_REAL))
        json_dump_exact(value, &text);
    if (text.n > 0 && text.n < REDACT_BYTES_MIN) {
        buf_add_byte(&v->short_values, (uint8_t)text.n);
        buf_add_span(&v->short_values, buf_span(&text));
    }
    add_parts(v, buf_span(&text));
    mask_note_value(&v->hidden, value);
    buf_release(&text);
}

/* `may_be_error`: the value is in a place where frameworks record a failure. */
static void add_values(struct values *v, const struct json *value, bool may_be_error) {
    for (size_t i = 0; i < json_count(value); i++) {
        const struct span name =
            json_is(value, JSON_OBJECT) ? json_name_at(value, i) : span_str("");
        if (memchr(name.p, ' ', name.n) != NULL) /* the key of a map, rather than a field */
            add_parts(v, name);
        add_values(v, json_item(value, i), may_be_error || error_mask_names_error(name));
    }
    const struct span text = json_is(value, JSON_STRING) ? json_string(value) : (struct span){0};
    struct json *embedded = text.n > 0 ? json_parse_container(text) : NULL;
    const bool is_shown =
        text.n > 0 && (span_equal(text, v->handler) || (may_be_error && is_the_error(v, text)));
    if (embedded != NULL)
        add_values(v, embedded, may_be_error);
    else if (!is_shown && json_count(value) == 0)
        add_scalar(v, value);
    json_free(embedded);
}

static void add_headers(struct values *v, const struct failed_message *m) {
    const struct json *headers = reader_headers(m->reader);
    for (size_t i = 0; json_is(headers, JSON_OBJECT) && i < json_count(headers); i++) {
        const struct span name = json_name_at(headers, i);
        if (!span_equal_str(name, "task") && !span_equal_str(name, SCHEDULE_HEADER))
            add_values(v, json_member_at(headers, i),
                       error_mask_hides_header(m->mapped, headers, i));
    }
    const struct metadata standard = metadata_unpack(m->envelope);
    redactor_add(&v->hidden, standard.properties[STANDARD_MESSAGE_ID]);
    redactor_add(&v->hidden, standard.properties[STANDARD_CORRELATION_ID]);
    redactor_add(&v->hidden, m->key);
}

/* -- hiding them ------------------------------------------------------------------------------- */

/* `part` is within `text`. */
static void overwrite(struct span part, struct buf *text) {
    memset(text->p + (part.p - text->p), ' ', part.n);
}

static void overwrite_word(struct span word, struct buf *text) {
    for (struct span found; (found = title_find_word(buf_span(text), word)).n > 0;)
        overwrite(found, text);
}

/* The fields of other formats have unknown bounds, so each word of the text counts if the payload has it. In a text, a short one must
 * be a whole word. */
static void overwrite_words_of(struct span payload, struct buf *text) {
    const size_t part_bytes_min = content_is_unreadable(payload) ? 2 : REDACT_BYTES_MIN;
    struct buf bytes = {.max = SIZE_MAX};
    if (base64_decode_lines(payload, &bytes) != OK)
        buf_clear(&bytes);
    for (size_t i = 0; i < payload.n; i++)
        if (payload.p[i] != 0) /* as in UTF-16 */
            buf_add_byte(&bytes, payload.p[i]);
    for (struct span rest = buf_span(text), word; bytes.n > 0 && next_word(&rest, &word);)
        if (word.n >= part_bytes_min ? memmem(bytes.p, bytes.n, word.p, word.n) != NULL
                                     : title_find_word(buf_span(&bytes), word).n > 0)
            overwrite(word, text);
    buf_release(&bytes);
}

static void overwrite_parts(struct span parts, struct buf *text) {
    for (struct span rest = buf_span(text), word; next_word(&rest, &word);)
        if (title_find_word(parts, word).n > 0 && !text_describes_failure(word))
            overwrite(word, text);
}

static struct span hide_values(struct values *v, const struct layer *content, struct span text,
                               struct buf *out) {
    if (!redactor_replace(&v->hidden, text, HIDDEN, out))
        buf_add_span(out, text);
    for (size_t at = 0; at < v->short_values.n; at += 1U + v->short_values.p[at])
        overwrite_word(span_of(v->short_values.p + at + 1, v->short_values.p[at]), out);
    overwrite_parts(buf_span(&v->parts), out);
    if (content->root == NULL)
        overwrite_words_of(content->text, out);
    return buf_span(out);
}

/* Of "task NAME" or "header.NAME=VALUE". */
static struct span handler_name(struct span handler) {
    const uint8_t *end = handler.n > 0 ? memchr(handler.p, '=', handler.n) : NULL;
    const size_t start = span_starts_with(handler, TASK_LABEL) ? strlen(TASK_LABEL)
                         : end != NULL                         ? (size_t)(end + 1 - handler.p)
                                                               : 0;
    return start > 0 ? span_of(handler.p + start, handler.n - start) : handler;
}

void safe_title_write(const struct failed_message *m, const struct failure_facts *facts,
                      const struct failure_cause *cause, struct buf *out) {
    const struct layers *layers = reader_content(m->reader);
    const struct layer *content = content_last(layers);
    struct values v = {.facts = facts,
                       .handler = handler_name(cause->handler),
                       .short_values.max = SIZE_MAX,
                       .parts.max = SIZE_MAX};
    struct buf message = {.max = SIZE_MAX}, fallback = {.max = SIZE_MAX};
    struct failure_cause safe = {
        .type = cause->type, .is_summary = cause->is_summary, .host = cause->host};
    if (layers->error == NULL && (content->text.p != NULL || content->text.n == 0)) {
        for (size_t i = 0; i < layers->count; i++)
            add_values(&v, layers->layers[i].root, m->mapped->has_errors_in_payload);
        if (content->root == NULL)
            mask_note_form(&v.hidden, content->text);
        add_headers(&v, m);
        safe.message = hide_values(&v, content, cause->message, &message);
        safe.fallback_title = hide_values(&v, content, cause->fallback_title, &fallback);
    }
    /* A binary format does not store its numbers as digits. */
    cause_title(&safe, content->root == NULL && content_is_unreadable(content->text), out);
    cause_title_add_host(&safe, out);
    buf_release(&fallback);
    buf_release(&message);
    buf_release(&v.parts);
    buf_release(&v.short_values);
    redactor_release(&v.hidden);
}
