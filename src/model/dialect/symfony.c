/* Symfony Messenger keeps its state in stamps. The PHP serializer puts them into the body, which is the escaped output
 * of serialize(), in base64 unless it is UTF-8. The Symfony serializer puts each kind of stamp into a header. */
#include "base/hash.h"
#include "base/json_edit.h"
#include "model/dialect/frameworks.h"
#include "model/dialect/php.h"
#include "model/dialect/text.h"

#include <sys/param.h>

#define ENVELOPE "O:36:\\\"Symfony\\\\Component\\\\Messenger\\\\Envelope\\\""
#define ENVELOPE_BASE64 "TzozNjpcIlN5bWZvbnlcXENvbXBvbmVudFxcTWVzc2VuZ2VyXFxFbnZlbG9wZVwi"
#define FAILURE_STAMP "SentToFailureTransportStamp"

bool symfony_is_envelope(struct span value) {
    return text_starts_with(value, span_str(ENVELOPE)) ||
           text_starts_with(value, span_str(ENVELOPE_BASE64));
}

bool symfony_has_retry_stamp(struct span value) {
    if (!symfony_is_envelope(value))
        return false;
    struct buf text = {.max = SIZE_MAX};
    const bool is_encoded = value.p[0] != 'O' && base64_decode(value, &text) == OK;
    const bool has_stamp = text_contains(is_encoded ? buf_span(&text) : value, SYMFONY_RETRY_STAMP);
    buf_release(&text);
    return has_stamp;
}

/* -- the PHP serializer ---------------------------------------------------------------------- */

static struct span decode(struct dialect_view *view) {
    struct buf text = {.max = SIZE_MAX};
    const struct span value = view->letter.value;
    if (value.p[0] == 'O' || base64_decode(value, &text) != OK)
        buf_add_span(&text, value);
    size_t n = 0;
    for (size_t i = 0; i < text.n; i++) {
        bool is_escape = text.p[i] == '\\' && i + 1 < text.n;
        i += is_escape;
        text.p[n++] = is_escape && text.p[i] == '0' ? 0 : text.p[i];
    }
    text.n = n;
    return dialect_take(view, &text);
}

static struct span encode(struct dialect_view *view, struct span serialized) {
    struct buf text = {.max = SIZE_MAX}, encoded = {.max = SIZE_MAX};
    for (const uint8_t *c = serialized.p; c < serialized.p + serialized.n; c++) {
        if (*c == 0 || *c == '\'' || *c == '"' || *c == '\\')
            buf_add_byte(&text, '\\');
        buf_add_byte(&text, *c == 0 ? '0' : *c);
    }
    if (span_is_utf8(buf_span(&text)))
        return dialect_take(view, &text);
    base64_encode(buf_span(&text), &encoded);
    buf_release(&text);
    return dialect_take(view, &encoded);
}

/* Returns the stamps by class, or NULL. Release the document in either case. */
static struct php_value *parse_stamps(struct dialect_view *view, struct php_document *ret_doc) {
    return php_parse(decode(view), ret_doc) ? php_get(ret_doc, ret_doc->root, "stamps") : NULL;
}

static struct php_value *last_stamp(const struct php_document *doc, struct php_value *stamps,
                                    const char *class) {
    struct php_value *list = php_get(doc, stamps, class), *last = NULL;
    for (struct php_value *v = NULL; (v = php_next(list, v)) != NULL;)
        last = v;
    return last;
}

static bool is_signed(struct dialect_view *view) {
    return dialect_text(view, "Body-Sign").p != NULL;
}

static void read_php(struct dialect_view *view, struct dialect_failure *f) {
    struct php_document doc;
    struct php_value *stamps = parse_stamps(view, &doc),
                     *sent = last_stamp(&doc, stamps, SYMFONY_STAMP FAILURE_STAMP),
                     *error = last_stamp(&doc, stamps, SYMFONY_STAMP "ErrorDetailsStamp"),
                     *retries = php_get(&doc, stamps, SYMFONY_STAMP "RedeliveryStamp");
    f->texts[DIALECT_CONSUMER] = php_string(&doc, php_get(&doc, sent, "originalReceiverName"));
    f->texts[DIALECT_ERROR_CLASS] = php_string(&doc, php_get(&doc, error, "exceptionClass"));
    f->texts[DIALECT_ERROR] = php_string(&doc, php_get(&doc, error, "exceptionMessage"));
    f->texts[DIALECT_TRACE] =
        php_string(&doc, php_get(&doc, php_get(&doc, error, "flattenException"), "traceAsString"));
    for (struct php_value *v = NULL; (v = php_next(retries, v)) != NULL;)
        f->attempts = MAX(f->attempts, php_count(&doc, php_get(&doc, v, "retryCount")) + 1);
    /* The check before a redrive looks at one letter of each dialect. */
    if (!doc.is_writable || is_signed(view))
        f->name = "symfony-unchangeable";
    php_release(&doc);
}

void symfony_prepare(struct dialect_view *view, struct dialect_message *m) {
    if (!symfony_is_envelope(view->letter.value))
        return;
    struct php_document doc;
    struct php_value *stamps = parse_stamps(view, &doc);
    for (struct php_value *v = NULL; (v = php_next(stamps, v)) != NULL;)
        v->is_removed = dialect_names_match(SYMFONY_RESET(SYMFONY_STAMP), php_name(&doc, v));
    struct buf text = {.max = SIZE_MAX};
    if (!is_signed(view) && php_write(&doc, &text))
        m->value = encode(view, buf_span(&text));
    else if (text_contains(doc.text, FAILURE_STAMP))
        m->obstacle =
            "their " FAILURE_STAMP " cannot be removed, because the body is signed or its "
            "serialization cannot be rewritten; Symfony deletes such a message when it fails";
    buf_release(&text);
    php_release(&doc);
}

bool symfony_digest(struct dialect_view *view, uint64_t *ret) {
    if (!symfony_is_envelope(view->letter.value))
        return false;
    struct php_document doc;
    struct php_value *stamps = parse_stamps(view, &doc);
    struct buf text = {.max = SIZE_MAX};
    if (stamps != NULL)
        stamps->is_removed = true;
    bool ok = php_write(&doc, &text);
    if (ok)
        *ret = hash64(buf_span(&text), 0);
    buf_release(&text);
    php_release(&doc);
    return ok;
}

/* -- the Symfony serializer ------------------------------------------------------------------ */

static struct json *parse_header(struct dialect_view *view, const char *name) {
    struct json_error error;
    const struct span text = dialect_text(view, name);
    struct json *list = text.n > 0 ? json_parse_foreign(text, &error) : NULL;
    if (json_is(list, JSON_ARRAY) && json_count(list) > 0)
        return list;
    json_free(list);
    return NULL;
}

static struct span last_text(struct dialect_view *view, const struct json *list, const char *path) {
    const struct json *v =
        list != NULL ? json_path_get(json_at(list, json_count(list) - 1), span_str(path)) : NULL;
    return json_is(v, JSON_STRING) ? dialect_keep(view, json_string(v)) : (struct span){0};
}

static void read_headers(struct dialect_view *view, struct dialect_failure *f) {
    struct json *sent = parse_header(view, SYMFONY_HEADER FAILURE_STAMP),
                *errors = parse_header(view, SYMFONY_HEADER "ErrorDetailsStamp"),
                *retries = parse_header(view, SYMFONY_HEADER "RedeliveryStamp");
    f->texts[DIALECT_CONSUMER] = last_text(view, sent, "originalReceiverName");
    f->texts[DIALECT_ERROR_CLASS] = last_text(view, errors, "exceptionClass");
    f->texts[DIALECT_ERROR] = last_text(view, errors, "exceptionMessage");
    f->texts[DIALECT_TRACE] = last_text(view, errors, "flattenException.trace_as_string");
    for (size_t i = 0; retries != NULL && i < json_count(retries); i++) {
        const struct json *count = json_get(json_at(retries, i), "retryCount");
        if (json_is(count, JSON_INTEGER) && json_integer(count) < INT32_MAX)
            f->attempts = MAX(f->attempts, json_integer(count) + 1);
    }
    json_free(sent);
    json_free(errors);
    json_free(retries);
}

/* The stamp names the transport, whose queue may have another name. On RabbitMQ, Symfony uses the queue's name as the
 * routing key. */
void symfony_read(struct dialect_view *view, struct dialect_failure *f) {
    if (symfony_is_envelope(view->letter.value))
        read_php(view, f);
    else
        read_headers(view, f);
    if (f->texts[DIALECT_CONSUMER].n == 0)
        return;
    const struct span key = view->letter.routing_key;
    f->is_republished = f->is_topic_inferred = true;
    f->texts[DIALECT_TOPIC] = key.n > 0 && !span_equal(key, view->letter.origin->read_from)
                                  ? key
                                  : f->texts[DIALECT_CONSUMER];
    f->texts[DIALECT_ROUTING_KEY] = f->texts[DIALECT_TOPIC];
}
