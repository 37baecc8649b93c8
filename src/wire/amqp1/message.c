#include "wire/amqp1/message.h"

static bool set_section(struct amqp1_value *section, const struct amqp1_value *content,
                        enum amqp1_type type) {
    if (section->type != AMQP1_NULL || (content->type != type && content->type != AMQP1_NULL))
        return false;
    *section = *content;
    return true;
}

static bool add_body(struct amqp1_message *m, const struct amqp1_value *section,
                     const struct amqp1_value *content) {
    uint64_t kind = section->number;
    if (kind != AMQP1_VALUE && content->type != (kind == AMQP1_DATA ? AMQP1_BINARY : AMQP1_LIST))
        return false;
    if (m->body_sections++ == 0) {
        m->body_kind = kind;
        m->body = *content;
        m->encoded_body = section->encoded;
        return true;
    }
    bool is_adjacent = m->encoded_body.p + m->encoded_body.n == section->encoded.p;
    m->encoded_body.n += section->encoded.n;
    return is_adjacent && kind == m->body_kind && kind != AMQP1_VALUE;
}

static bool add_section(struct amqp1_message *m, const struct amqp1_value *section) {
    const struct amqp1_value content = amqp1_unwrap(section);
    if (section->type != AMQP1_DESCRIBED || !amqp1_is_valid(&content))
        return false;
    switch (section->number) {
    case AMQP1_HEADER:
        return set_section(&m->header, &content, AMQP1_LIST);
    case AMQP1_DELIVERY_ANNOTATIONS:
        return set_section(&m->delivery_annotations, &content, AMQP1_MAP);
    case AMQP1_MESSAGE_ANNOTATIONS:
        return set_section(&m->annotations, &content, AMQP1_MAP);
    case AMQP1_PROPERTIES:
        return set_section(&m->properties, &content, AMQP1_LIST);
    case AMQP1_APPLICATION_PROPERTIES:
        return set_section(&m->application_properties, &content, AMQP1_MAP);
    case AMQP1_FOOTER:
        return set_section(&m->footer, &content, AMQP1_MAP);
    case AMQP1_DATA:
    case AMQP1_SEQUENCE:
    case AMQP1_VALUE:
        return add_body(m, section, &content);
    default:
        return false;
    }
}

bool amqp1_message_read(struct span encoded, struct amqp1_message *ret) {
    *ret = (struct amqp1_message){0};
    for (struct amqp1_value section; encoded.n > 0;)
        if (!amqp1_read(&encoded, &section) || !add_section(ret, &section))
            return false;
    return true;
}

void amqp1_list_fields(const struct amqp1_value *list, struct amqp1_value *ret, size_t count) {
    struct amqp1_items items = amqp1_items_of(list);
    for (size_t i = 0; i < count; i++)
        (void)amqp1_next(&items, &ret[i]);
}

struct amqp1_value amqp1_list_field(const struct amqp1_value *list, size_t position) {
    struct amqp1_items items = amqp1_items_of(list);
    struct amqp1_value field;
    while (amqp1_next(&items, &field) && position > 0)
        position--;
    return field;
}

bool amqp1_body_next(struct span *encoded_body, struct amqp1_value *ret) {
    struct amqp1_value section;
    if (!amqp1_read(encoded_body, &section))
        return false;
    *ret = amqp1_unwrap(&section);
    return true;
}

/* Service Bus's annotation, then that of JMS. */
int64_t amqp1_scheduled_time(const struct amqp1_message *m) {
    struct amqp1_value time = amqp1_map_get(&m->annotations, "x-opt-scheduled-enqueue-time");
    if (time.type == AMQP1_NULL)
        time = amqp1_map_get(&m->annotations, "x-opt-delivery-time");
    int64_t at;
    return amqp1_integer(&time, &at) ? at : 0;
}
