/* Whatever headers a message has, a client of SQS is told a whole result, in both forms. */
#include "model/metadata/properties.h"
#include "model/metadata/value.h"
#include "protocols/sqs/attributes.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct json_error error;
    struct json *names = json_parse(span_str("[\"All\"]"), &error);
    struct attributes a;
    struct message_view m = {.headers = span_of(data, size)};
    struct buf envelope, view;
    buf_init(&envelope, SIZE_MAX);
    buf_init(&view, SIZE_MAX);
    if (properties_headers_check(m.headers)) { /* a typed list instead of JSON */
        metadata_pack(&(struct metadata){.headers = m.headers}, 0, &envelope);
        headers_to_json(m.headers, NULL, &view);
        m = (struct message_view){.headers = buf_span(&view), .envelope = buf_span(&envelope)};
    }
    attributes_of_message(&m, names, &a);
    for (int is_xml = 0; is_xml < 2; is_xml++) {
        struct buf out;
        struct answer answer;
        buf_init(&out, SIZE_MAX);
        answer_begin(&answer, is_xml != 0, &out);
        attributes_answer(&a, &answer);
        answer_end(&answer);
        assert(span_is_utf8(buf_span(&out)));
        if (!is_xml) {
            struct json *json = json_parse(buf_span(&out), &error);
            assert(json != NULL && json_count(json_get(json, "MessageAttributes")) == a.n);
            json_free(json);
        }
        buf_release(&out);
    }
    attributes_release(&a);
    buf_release(&view);
    buf_release(&envelope);
    json_free(names);
    return 0;
}
