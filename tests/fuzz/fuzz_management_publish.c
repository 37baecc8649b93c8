/* The management API's publish body: an accepted message has a valid envelope, and is shown as valid JSON. */
#include "api/management/properties.h"
#include "model/metadata/properties.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(const struct message_new *m) {
    static struct envelope envelope;
    struct properties properties;
    bool is_valid = envelope_unpack(m->envelope, &envelope) == OK &&
                    properties_read(envelope.properties, &properties) &&
                    properties_headers_check(properties.headers);
    assert(is_valid);
    struct buf text;
    struct json_writer w;
    buf_init(&text, SIZE_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    write_message_properties(&w, &(struct message_view){.queue = span_str("q"),
                                                        .headers = m->headers,
                                                        .envelope = m->envelope});
    json_end(&w, '}');
    struct json *shown = json_parse(buf_span(&text), &(struct json_error){0});
    assert(shown != NULL);
    json_free(shown);
    buf_release(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct json *body = json_parse(span_of(data, size), &(struct json_error){0});
    struct field_errors errors = {0};
    const struct fields f = {.object = body, .prefix = "", .errors = &errors, .is_lenient = true};
    struct published_message *p = published_message_read(&f, span_str("x"));
    if (errors.count == 0)
        check(&p->message);
    published_message_free(p);
    json_free(body);
    return 0;
}
