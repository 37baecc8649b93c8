#include "api/messages/servicebus_view.h"

#include "api/view.h"
#include "model/metadata/envelope.h"
#include "wire/amqp1/native.h"

static void put_text(struct json_writer *w, const char *name, struct span text) {
    if (text.n > 0 && span_is_utf8(text))
        view_text(w, name, text);
}

static void put_property(struct json_writer *w, const char *name, const struct amqp1_message *m,
                         enum amqp1_property property) {
    const struct amqp1_value v = amqp1_list_field(&m->properties, property);
    put_text(w, name, amqp1_text(&v));
}

void view_as_servicebus(struct json_writer *w, const struct message_view *m) {
    struct envelope envelope;
    bool has_envelope = m->envelope.n > 0 && envelope_unpack(m->envelope, &envelope) == OK;
    const struct amqp1_message native =
        amqp1_native_read(has_envelope ? envelope.native : (struct span){0});
    const struct amqp1_value partition_key =
        amqp1_map_get(&native.annotations, "x-opt-partition-key");
    json_name(w, "servicebus");
    json_begin(w, '{');
    view_number(w, "sequence_number", m->sequence);
    put_text(w, "session_id", m->key);
    put_property(w, "subject", &native, AMQP1_SUBJECT);
    put_property(w, "to", &native, AMQP1_TO);
    put_property(w, "reply_to_session_id", &native, AMQP1_REPLY_TO_GROUP_ID);
    put_text(w, "partition_key", amqp1_text(&partition_key));
    json_end(w, '}');
}
