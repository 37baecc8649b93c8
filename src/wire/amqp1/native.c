#include "wire/amqp1/native.h"

#include "wire/amqp1/stored.h"
#include "wire/amqp1/writer.h"

static bool read_sections(struct span native, struct amqp1_message *ret) {
    return native.n > 0 && native.p[0] <= BODY_ENCODED &&
           amqp1_message_read(span_of(native.p + 1, native.n - 1), ret);
}

struct amqp1_message amqp1_native_read(struct span native) {
    struct amqp1_message m;
    return read_sections(native, &m) ? m : (struct amqp1_message){0};
}

static void keep_section(uint64_t descriptor, const struct amqp1_value *content, struct buf *out) {
    if (content->count == 0)
        return;
    amqp1_put_descriptor(out, descriptor);
    buf_add_span(out, content->encoded);
}

/* The start of a part for a message from another protocol, which is durable. */
static void begin_part(struct buf *out) {
    buf_add_byte(out, BODY_DATA);
    amqp1_put_descriptor(out, AMQP1_HEADER);
    size_t mark = amqp1_begin_list(out);
    amqp1_put_bool(out, true);
    amqp1_end(out, mark);
}

void amqp1_native_change(struct span native, const struct span *texts[static AMQP1_PROPERTY_FIELDS],
                         struct buf *out) {
    struct amqp1_message m;
    if (read_sections(native, &m)) {
        buf_add_byte(out, native.p[0]);
    } else {
        m = (struct amqp1_message){0};
        begin_part(out);
    }
    keep_section(AMQP1_HEADER, &m.header, out);
    keep_section(AMQP1_MESSAGE_ANNOTATIONS, &m.annotations, out);
    struct amqp1_value fields[AMQP1_PROPERTY_FIELDS];
    amqp1_list_fields(&m.properties, fields, AMQP1_PROPERTY_FIELDS);
    amqp1_put_descriptor(out, AMQP1_PROPERTIES);
    size_t mark = amqp1_begin_list(out);
    for (size_t i = 0; i < AMQP1_PROPERTY_FIELDS; i++) {
        if (texts[i] == NULL)
            amqp1_put_encoded(out, fields[i].encoded);
        else if (texts[i]->p == NULL)
            amqp1_put_null(out);
        else
            (i == AMQP1_CONTENT_TYPE ? amqp1_put_symbol : amqp1_put_string)(out, *texts[i]);
    }
    amqp1_end_counted(out, mark, AMQP1_PROPERTY_FIELDS);
    keep_section(AMQP1_FOOTER, &m.footer, out);
    keep_section(AMQP1_APPLICATION_PROPERTIES, &m.application_properties, out);
    buf_add_span(out, m.encoded_body);
}
