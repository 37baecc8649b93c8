/* The input as AMQP 1.0 frames, as a message and as a shared access signature. What is read can be written and
 * read again, and a second round through the writer or the message model changes nothing. */
#include "model/metadata/envelope.h"
#include "model/metadata/properties.h"
#include "model/metadata/value.h"
#include "wire/amqp1/convert.h"
#include "wire/amqp1/decimal.h"
#include "wire/amqp1/frame.h"
#include "wire/amqp1/native.h"
#include "wire/amqp1/sas.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_frames(struct span in) {
    struct buf once = {.max = SIZE_MAX}, twice = {.max = SIZE_MAX};
    for (struct amqp1_frame f, again; amqp1_frame_read(&in, UINT32_MAX, &f) == AMQP1_FRAME_OK;) {
        buf_clear(&once);
        buf_clear(&twice);
        amqp1_frame_write(&f, &once);
        struct span written = buf_span(&once);
        enum amqp1_frame_result result = amqp1_frame_read(&written, UINT32_MAX, &again);
        assert(result == AMQP1_FRAME_OK && written.n == 0);
        amqp1_frame_write(&again, &twice);
        assert(span_equal(buf_span(&once), buf_span(&twice)));
    }
    buf_release(&once);
    buf_release(&twice);
}

static void check_envelope(struct span packed) {
    struct envelope v;
    struct properties p;
    bool is_valid = envelope_unpack(packed, &v) == OK && properties_read(v.properties, &p) &&
                    properties_headers_check(p.headers);
    assert(is_valid);
}

static void check_json(struct span text, struct json *(*parse)(struct span, struct json_error *)) {
    struct json_error error;
    struct json *v = parse(text, &error);
    assert(v != NULL);
    json_free(v);
}

/* The JSON views are valid, and the native part stays valid if an edit gives each header the value of the previous one. */
static void check_views(const struct message_new *stored) {
    struct buf body = {.max = SIZE_MAX}, edited = body, list = body, native = body;
    if (native_body_to_json(stored->envelope, stored->payload, &body))
        check_json(buf_span(&body), json_parse_foreign);
    if (stored->headers.n > 0)
        check_json(stored->headers, json_parse);
    struct envelope v;
    struct properties p;
    if (envelope_unpack(stored->envelope, &v) == OK && properties_read(v.properties, &p)) {
        struct typed_header h, previous = {0};
        for (struct span rest = p.headers; typed_header_next(&rest, &h); previous = h)
            typed_header_encode(&(struct typed_header){h.name, previous.value}, &edited);
        const struct native_header_change change = {p.headers, buf_span(&edited), NULL};
        native_change_headers(v.native, &change, &list, &native);
        struct amqp1_message m;
        assert(properties_headers_check(buf_span(&list)));
        assert(native.n == 0 || amqp1_message_read(span_of(native.p + 1, native.n - 1), &m));
    }
    buf_release(&body);
    buf_release(&edited);
    buf_release(&list);
    buf_release(&native);
}

/* The text of a finite decimal encodes to a decimal with the same text. */
static void check_decimal(struct span in, size_t width) {
    char once[AMQP1_DECIMAL_TEXT_SIZE], twice[AMQP1_DECIMAL_TEXT_SIZE];
    struct buf encoded = {.max = SIZE_MAX};
    if (in.n < width || (in.p[0] & 0x78) == 0x78)
        return;
    struct span text = amqp1_decimal_format(span_of(in.p, width), once);
    bool fits = amqp1_decimal_encode(text, width, &encoded);
    assert(fits && span_equal(text, amqp1_decimal_format(buf_span(&encoded), twice)));
    buf_release(&encoded);
}

/* Stores the message, changes its properties to its annotations, and delivers it. False if it is refused. */
static bool round_trip(const struct amqp1_message *m, struct buf *out) {
    struct amqp1_converter storing, changing, delivering;
    amqp1_converter_init(&storing);
    amqp1_converter_init(&changing);
    amqp1_converter_init(&delivering);
    struct message_new stored;
    struct span id, headers, envelope;
    bool is_stored = amqp1_to_model(&storing, m, &stored, &id) == NULL;
    if (is_stored) {
        struct message_view view = {.payload = stored.payload,
                                    .headers = stored.headers,
                                    .key = stored.key,
                                    .envelope = stored.envelope};
        check_envelope(view.envelope);
        check_views(&stored);
        if (amqp1_change_properties(&changing, &view, &m->annotations, NULL, &headers, &envelope) ==
            NULL) {
            check_envelope(envelope);
            view.headers = headers;
            view.envelope = envelope;
        }
        amqp1_from_model(&delivering, &view, &(struct amqp1_additions){0}, out);
    }
    amqp1_converter_release(&storing);
    amqp1_converter_release(&changing);
    amqp1_converter_release(&delivering);
    return is_stored;
}

static void check_message(struct span in) {
    struct buf once = {.max = SIZE_MAX}, twice = {.max = SIZE_MAX};
    struct amqp1_message m, again;
    if (amqp1_message_read(in, &m) && round_trip(&m, &once)) {
        bool is_valid = amqp1_message_read(buf_span(&once), &again);
        assert(is_valid && again.body_sections == m.body_sections &&
               span_equal(again.body.bytes, m.body.bytes));
        assert(!round_trip(&again, &twice) || span_equal(buf_span(&once), buf_span(&twice)));
    }
    buf_release(&once);
    buf_release(&twice);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct sas_token token;
    check_frames(span_of(data, size));
    check_message(span_of(data, size));
    for (size_t width = 4; width <= 16; width *= 2)
        check_decimal(span_of(data, size), width);
    assert(!sas_token_read(span_of(data, size), &token) || token.expires_at >= 0);
    return 0;
}
