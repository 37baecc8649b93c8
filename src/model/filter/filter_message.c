#include "model/filter/filter_message.h"

#include "base/ascii.h"
#include "base/limits.h"
#include "base/number.h"
#include "base/text_search.h"
#include "model/arn.h"
#include "model/content/path.h"
#include "model/filter/class_name.h"
#include "model/filter/prefilter.h"
#include "model/metadata/death_attributes.h"
#include "model/metadata/metadata.h"
#include "model/metadata/trace.h"
#include "model/source_record.h"
#include "model/stacktrace/trace.h"

#include <assert.h>
#include <sys/param.h>

static enum verdict known(bool is_so) {
    return is_so ? VERDICT_YES : VERDICT_NO;
}

/* -- identifiers ----------------------------------------------------------------------------- */

static bool publish_id_matches(const struct filter_term *t, const struct message_view *v) {
    uint64_t id;
    return v->publish_id != 0 && number_parse(t->pattern, LIMIT_ID, &id) && id == v->publish_id;
}

static bool property_matches(const struct filter_term *t, const struct message_view *v,
                             enum standard_property which) {
    struct span value = metadata_unpack(v->envelope).properties[which];
    return value.p != NULL && term_matches_text(t, value);
}

/* An unknown value matches nothing. */
static bool origin_matches(const struct filter_term *t, const struct message_view *v) {
    struct source_origin o;
    bool has_origin = source_origin_unpack(v->provenance, &o);
    if (t->word == WORD_DUPLICATE)
        return term_matches_number(t, has_origin && o.is_possible_duplicate);
    if (!has_origin)
        return false;
    struct span text = t->word == WORD_TOPIC ? o.topic : o.consumer;
    int64_t number = t->word == WORD_PARTITION   ? o.partition
                     : t->word == WORD_TIMESTAMP ? o.timestamp
                                                 : o.offset;
    return t->is_numeric ? number >= 0 && term_matches_number(t, number)
                         : text.n > 0 && term_matches_text(t, text);
}

static bool broker_id_matches(const struct filter_term *t, const struct message_view *v) {
    struct source_origin o;
    return source_origin_unpack(v->provenance, &o) && o.message_id.n > 0 &&
           term_matches_text(t, o.message_id);
}

static bool death_id_matches(const struct filter_term *t, const struct message_view *v) {
    uint64_t id = death_message_id_parse(t->pattern);
    return id != 0 && id == death_message_id(v);
}

static bool sender_id_matches(const struct filter_term *t, const struct message_view *v) {
    return property_matches(t, v, STANDARD_MESSAGE_ID) || publish_id_matches(t, v) ||
           broker_id_matches(t, v) || death_id_matches(t, v) ||
           message_uuid_matches(t->pattern, v->created_at, message_first_id(v));
}

/* -- text ------------------------------------------------------------------------------------ */

static enum verdict ask_string(const struct filter_term *t, const struct message_view *v,
                               struct span text) {
    if (term_matches_text(t, text))
        return VERDICT_YES;
    return v->is_masked && mask_has_placeholder(text) ? VERDICT_MAYBE : VERDICT_NO;
}

/* The class that a source reported, or else that of the trace's root cause, or else the error class. */
static enum verdict ask_root_class(const struct filter_term *t, const struct message_view *v) {
    struct source_origin origin;
    struct trace trace;
    struct span name = v->error_class;
    if (source_origin_unpack(v->provenance, &origin) && origin.root_class.n > 0)
        name = origin.root_class;
    else if (trace_parse(v->detail, &trace) && trace.chain[0].type.n > 0)
        name = trace.chain[0].type;
    return term_matches_text(t, class_simple_name(name)) ? VERDICT_YES : ask_string(t, v, name);
}

/* The characters of base64 would match short words by chance, so encoded content is left to the next layer. */
static bool occurs_in_layer(const struct filter_term *t, const struct layer *l,
                            struct message_reader *r) {
    enum { SAMPLE_BYTES = 16 };
    if (l->wrapper != WRAPPER_NONE && wrapper_member(l->wrapper) == NULL)
        return false;
    const uint8_t *end = l->text.p + l->text.n, *encoded = NULL;
    if (l->wrapper != WRAPPER_NONE && l[1].wrapper == WRAPPER_BASE64)
        encoded = memmem(l->text.p, l->text.n, l[1].text.p, MIN(l[1].text.n, SAMPLE_BYTES));
    const uint8_t *rest = encoded != NULL ? memchr(encoded, '"', (size_t)(end - encoded)) : NULL;
    if (rest == NULL)
        return term_occurs_in(t, l->text, r);
    return term_occurs_in(t, span_of(l->text.p, (size_t)(encoded - l->text.p)), r) ||
           term_occurs_in(t, span_of(rest, (size_t)(end - rest)), r);
}

static enum verdict ask_payload_text(const struct filter_term *t, struct message_reader *r) {
    struct span text = r->source;
    if (text.p == NULL)
        return text.n > 0 ? VERDICT_MAYBE : VERDICT_NO;
    if (r->content.count > 0 || content_may_be_wrapped(text)) {
        const struct layers *c = reader_content(r);
        for (size_t i = 0; i + 1 < c->count; i++)
            if (occurs_in_layer(t, &c->layers[i], r))
                return VERDICT_YES;
        text = content_last(c)->text;
    }
    if (term_occurs_in(t, text, r))
        return VERDICT_YES;
    /* JSON in any single-byte encoding shows its ASCII text as it is. */
    const bool is_plain = text.n > 1 && (text.p[0] == '{' || text.p[0] == '[') &&
                          text.p[1] != '\0' && text_is_ascii(t->pattern);
    const bool has_error = r->content.count > 0 && r->content.error != NULL;
    return has_error || (!is_plain && content_is_unreadable(text)) ? VERDICT_MAYBE : VERDICT_NO;
}

static enum verdict ask_text(const struct filter_term *t, const struct message_view *v,
                             struct message_reader *r) {
    const struct span texts[] = {v->key, v->error_class, v->error, v->detail};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        if (term_occurs_in(t, texts[i], r))
            return VERDICT_YES;
    if (sender_id_matches(t, v) || property_matches(t, v, STANDARD_CORRELATION_ID))
        return VERDICT_YES;
    const enum verdict verdict = ask_payload_text(t, r);
    const bool is_partial = v->is_masked || (v->decoded != NULL && v->decoded->is_error);
    return verdict == VERDICT_NO && is_partial ? VERDICT_MAYBE : verdict;
}

/* A property that repeats a masked value is hidden. */
static enum verdict unless_hidden(bool matches, const struct message_view *v,
                                  enum standard_property which) {
    return !matches && v->is_masked &&
                   mask_has_placeholder(metadata_unpack(v->envelope).properties[which])
               ? VERDICT_MAYBE
               : known(matches);
}

/* -- paths ----------------------------------------------------------------------------------- */

struct lookup {
    const struct filter_term *term;
    bool is_masked;
    const struct json
        *carrier; /* holds the next layer, and the path only passes it by a wildcard */
    bool has_value, has_hidden_value;
};

static bool is_hidden(const struct json *v) {
    for (size_t i = 0; json_is(v, JSON_ARRAY) && i < json_count(v); i++)
        if (is_hidden(json_at(v, i)))
            return true;
    return json_is(v, JSON_STRING) && mask_has_placeholder(json_string(v));
}

/* False at the first match. */
static bool is_mismatch(void *ctx, enum path_visit visit, const struct json *value) {
    struct lookup *l = ctx;
    const bool is_end = visit == PATH_VISIT_MATCH;
    if ((l->is_masked && (is_end ? is_hidden(value) : mask_is_placeholder(value))) ||
        (!is_end && value != l->carrier && content_is_encoded_document(json_string(value)))) {
        l->has_hidden_value = true;
        return true;
    }
    l->has_value |= is_end;
    return !is_end || !term_matches_json(l->term, value);
}

static enum verdict ask_header(const struct filter_term *t, const struct message_view *v,
                               struct message_reader *r) {
    struct lookup l = {.term = t, .is_masked = v->is_masked};
    const struct json *root = reader_headers(r);
    if (!path_each(t->path, root, is_mismatch, &l))
        return VERDICT_YES;
    return l.has_hidden_value || (root == NULL && v->headers.n > 0) ? VERDICT_MAYBE : VERDICT_NO;
}

/* Protobuf fields are known only by their numbers. */
static bool has_field_name(const struct path *p) {
    for (size_t i = 0; i < p->count; i++)
        if (p->steps[i].name.n > 0 && !is_digit(p->steps[i].name.p[0]) &&
            p->steps[i].name.p[0] != '*')
            return true;
    return false;
}

/* Content that is not JSON has no values, but neither does it prove the absence of one. Only a parse tells
 * that for certain, and only a negated term depends on it. */
static enum verdict ask_payload(const struct filter_term *t, const struct message_view *v,
                                struct message_reader *r) {
    if (v->decoded != NULL && v->decoded->format == PAYLOAD_PROTOBUF && has_field_name(t->path))
        return VERDICT_MAYBE;
    if (!t->is_negated && r->content.count == 0 && r->source.p != NULL &&
        term_excludes(t, r->source, r))
        return VERDICT_NO;
    struct lookup l = {.term = t, .is_masked = v->is_masked};
    const struct layers *c = reader_content(r);
    for (const struct layer *layer = c->layers; layer < c->layers + c->count; layer++) {
        const char *member = wrapper_member(layer->wrapper);
        l.carrier = member != NULL && !span_equal_str(t->path->steps[0].name, member)
                        ? json_get(layer->root, member)
                        : NULL;
        if (!path_each(t->path, layer->root, is_mismatch, &l))
            return VERDICT_YES;
    }
    const bool is_opaque = content_last(c)->root == NULL && content_last(c)->text.n > 0;
    return l.has_hidden_value || (is_opaque && !l.has_value) ? VERDICT_MAYBE : VERDICT_NO;
}

enum verdict term_ask_message(const struct filter_term *t, const struct message_view *v,
                              struct message_reader *r) {
    char trace[TRACE_ID_SIZE];
    switch ((int)t->word) {
    case WORD_ENQUEUED:
        return known(term_matches_number(t, v->created_at));
    case WORD_MESSAGE:
        return ask_string(t, v, v->error);
    case WORD_KEY:
        return ask_string(t, v, v->key);
    case WORD_WORKER:
        return known(term_matches_text(t, v->worker));
    case WORD_TRACE:
        return known(trace_id_of(v->headers, trace) && term_matches_text(t, span_str(trace)));
    case WORD_PUBLISH_ID:
        return known(
            term_matches_number(t, (int64_t)(v->publish_id ? v->publish_id : message_first_id(v))));
    case WORD_MESSAGE_ID:
        return unless_hidden(sender_id_matches(t, v), v, STANDARD_MESSAGE_ID);
    case WORD_TEXT:
        return ask_text(t, v, r);
    case WORD_CORRELATION_ID:
        return unless_hidden(property_matches(t, v, STANDARD_CORRELATION_ID), v,
                             STANDARD_CORRELATION_ID);
    case WORD_CONTENT_TYPE:
        return known(property_matches(t, v, STANDARD_CONTENT_TYPE));
    case WORD_TOPIC:
    case WORD_PARTITION:
    case WORD_OFFSET:
    case WORD_CONSUMER:
    case WORD_DUPLICATE:
    case WORD_TIMESTAMP:
        return known(origin_matches(t, v));
    case WORD_ROOT_CLASS:
        return ask_root_class(t, v);
    case WORD_HEADER:
        return ask_header(t, v, r);
    case WORD_PAYLOAD:
        return ask_payload(t, v, r);
    default:
        assert(false && "not a word of letters");
    }
    return VERDICT_NO;
}
