#include "sources/servicebus/message.h"

#include "base/glob.h"
#include "base/limits.h"
#include "model/metadata/told.h"
#include "model/metadata/value.h"
#include "wire/amqp1/writer.h"

#include <inttypes.h>
#include <stdio.h>

#define REASON_PROPERTY "DeadLetterReason"
#define DESCRIPTION_PROPERTY "DeadLetterErrorDescription"

void bus_converter_init(struct bus_converter *c) {
    amqp1_converter_init(&c->amqp);
    buf_init(&c->sections, SIZE_MAX);
    buf_init(&c->header_text, SIZE_MAX);
    c->headers = NULL;
}

void bus_converter_release(struct bus_converter *c) {
    amqp1_converter_release(&c->amqp);
    buf_release(&c->sections);
    buf_release(&c->header_text);
    json_free(c->headers);
}

/* -- reading --------------------------------------------------------------------------------- */

static struct span text_at(const struct amqp1_value *map, const char *key) {
    const struct amqp1_value v = amqp1_map_get(map, key);
    return amqp1_text(&v);
}

/* -1 unless it is an integer from 0 to `max`. */
static int64_t number_of(struct amqp1_value v, int64_t max) {
    int64_t n;
    return amqp1_integer(&v, &n) && n >= 0 && n <= max ? n : -1;
}

/* The time tells apart the sequence numbers of an entity that was deleted and created again. */
static void read_origin(struct bus_converter *c, const struct bus_entity *from,
                        const struct amqp1_message *m, struct source_record *r) {
    struct source_origin *o = &r->origin;
    const struct span forwarder = text_at(&m->annotations, "x-opt-deadletter-source");
    const struct bus_origin origin = from->origin.target.n == 0 && bus_name_is_valid(forwarder)
                                         ? bus_origin_of(forwarder)
                                         : from->origin;
    o->topic = origin.target;
    o->consumer = origin.subscription;
    o->needs_target = o->topic.n == 0;
    o->read_from = span_str(from->is_live ? NULL : from->path);
    o->timestamp = number_of(amqp1_map_get(&m->annotations, "x-opt-enqueued-time"), LIMIT_TIME_MS);
    int64_t sequence =
        number_of(amqp1_map_get(&m->annotations, "x-opt-sequence-number"), INT64_MAX);
    if (sequence < 0)
        return;
    snprintf(c->identity, sizeof c->identity, "%" PRId64 " %" PRId64 " %s", sequence, o->timestamp,
             from->path);
    r->identity = span_of(c->identity, strlen(c->identity));
    /* As text: those of a partitioned entity exceed the integers of JSON. */
    o->message_id = span_of(c->identity, strcspn(c->identity, " "));
}

static void read_framework_failure(struct bus_converter *c, struct span headers,
                                   struct source_record *r) {
    struct json_error error;
    json_free(c->headers);
    c->headers = told_is_failure(headers) ? json_parse(headers, &error) : NULL;
    if (c->headers == NULL)
        return;
    const struct told_failure failure = told_read(c->headers);
    r->error_class = failure.error_class;
    r->error = failure.error;
    r->detail = failure.detail;
}

static void read_failure(const struct amqp1_message *m, struct source_record *r) {
    const struct span name = text_at(&m->application_properties, REASON_PROPERTY),
                      description = text_at(&m->application_properties, DESCRIPTION_PROPERTY);
    r->redrive_mark = text_at(&m->application_properties, SOURCE_REDRIVE_HEADER);
    r->reason = span_equal_str(name, "MaxDeliveryCountExceeded") ? REASON_DELIVERY_LIMIT
                : span_equal_str(name, "TTLExpiredException")    ? REASON_EXPIRED
                                                                 : REASON_REJECTED;
    if (name.n + description.n == 0)
        return;
    int64_t failed = number_of(amqp1_list_field(&m->header, AMQP1_DELIVERY_COUNT), INT32_MAX);
    if (failed >= 0) /* the delivery that dead-letters a message is not counted */
        r->origin.attempts = failed + (r->reason == REASON_REJECTED);
    r->origin.dialect = span_str("servicebus");
    r->error_class = name;
    r->error = description;
    const uint8_t *line_end = description.n > 0 ? memchr(description.p, '\n', description.n) : NULL;
    if (line_end != NULL || description.n > LIMIT_ERROR) /* often a stack trace */
        r->detail = description;
    if (line_end != NULL && line_end > description.p)
        r->error.n = (size_t)(line_end - description.p) - (line_end[-1] == '\r');
}

struct source_record bus_record_read(struct bus_converter *c, const struct bus_entity *from,
                                     struct span encoded) {
    struct source_record r = {.origin = SOURCE_ORIGIN_UNKNOWN, .is_dead = !from->is_live};
    struct amqp1_message m;
    struct message_new model = {0};
    struct span id;
    const char *error = "The message is malformed, or nested too deeply.";
    if (amqp1_message_read(encoded, &m))
        error = amqp1_to_model(&c->amqp, &m, &model, &id);
    else
        m = (struct amqp1_message){0};
    read_origin(c, from, &m, &r);
    if (error != NULL) {
        r.value = encoded;
        r.is_dead = r.origin.is_incomplete = true;
        r.reason = REASON_PERMANENT;
        r.error_class = span_str("UnreadableRecord");
        r.error = span_str(error);
        r.origin.note = span_str("The payload is the message in its AMQP 1.0 encoding.");
        return r;
    }
    r.value = model.payload.n > 0 ? model.payload : span_str("");
    r.key = model.key.n > 0 ? model.key : span_of(NULL, 0);
    r.envelope = model.envelope;
    if (r.is_dead) {
        read_framework_failure(c, model.headers, &r);
        read_failure(&m, &r);
    }
    return r;
}

/* -- writing --------------------------------------------------------------------------------- */

bool bus_keeps_message_id(const struct source_config *config) {
    return span_equal_str(span_str(source_option(config, "message-id")), "keep");
}

/* Senders set only the partition key and the JMS annotations. A schedule has passed. */
static bool is_broker_annotation(struct span name) {
    return glob_match(span_str("x-opt-*"), name) && !span_equal_str(name, "x-opt-partition-key") &&
           !glob_match(span_str("x-opt-jms-*"), name);
}

static bool is_stale_property(struct span name) {
    return span_equal_str(name, REASON_PROPERTY) || span_equal_str(name, DESCRIPTION_PROPERTY) ||
           span_equal_str(name, SOURCE_REDRIVE_HEADER) ||
           span_equal_str(name, BUS_SUBSCRIPTION_PROPERTY) || told_is_failure_header(name);
}

/* The greatest TTL stands for a longer one, so the entity's default applies instead. */
static void write_header(const struct amqp1_message *m, struct buf *out) {
    const struct amqp1_value ttl = amqp1_list_field(&m->header, AMQP1_TTL);
    amqp1_put_descriptor(out, AMQP1_HEADER);
    size_t mark = amqp1_begin_list(out);
    amqp1_put_encoded(out, amqp1_list_field(&m->header, AMQP1_DURABLE).encoded);
    amqp1_put_encoded(out, amqp1_list_field(&m->header, AMQP1_PRIORITY).encoded);
    amqp1_put_encoded(out, ttl.number < UINT32_MAX ? ttl.encoded : span_of(NULL, 0));
    amqp1_end(out, mark);
}

static void write_properties(const struct amqp1_message *m, struct span new_id, struct buf *out) {
    struct amqp1_value fields[AMQP1_PROPERTY_FIELDS];
    amqp1_list_fields(&m->properties, fields, AMQP1_PROPERTY_FIELDS);
    fields[AMQP1_ABSOLUTE_EXPIRY_TIME] = (struct amqp1_value){0};
    amqp1_put_descriptor(out, AMQP1_PROPERTIES);
    size_t mark = amqp1_begin_list(out);
    for (unsigned i = 0; i < AMQP1_PROPERTY_FIELDS; i++) {
        if (i == AMQP1_MESSAGE_ID && new_id.n > 0)
            amqp1_put_string(out, new_id);
        else
            amqp1_put_encoded(out, fields[i].encoded);
    }
    amqp1_end(out, mark);
}

static void write_application_properties(const struct amqp1_message *m,
                                         const struct source_delivery *d, bool keeps_id,
                                         struct buf *out) {
    const struct amqp1_value id = amqp1_list_field(&m->properties, AMQP1_MESSAGE_ID);
    const struct source_origin *origin = &d->record.origin;
    amqp1_put_descriptor(out, AMQP1_APPLICATION_PROPERTIES);
    size_t mark = amqp1_begin_map(out);
    struct amqp1_items entries = amqp1_items_of(&m->application_properties);
    for (struct amqp1_value key, value; amqp1_next_entry(&entries, &key, &value);)
        if (!is_stale_property(amqp1_text(&key)))
            buf_add(out, key.encoded.p, key.encoded.n + value.encoded.n);
    amqp1_put_string(out, span_str(SOURCE_REDRIVE_HEADER));
    amqp1_put_string(out, d->mark);
    struct amqp1_value earlier;
    if (!keeps_id && id.type != AMQP1_NULL &&
        !amqp1_map_find(&m->application_properties, span_str(BUS_ORIGINAL_ID_PROPERTY), &earlier)) {
        amqp1_put_string(out, span_str(BUS_ORIGINAL_ID_PROPERTY));
        buf_add_span(out, id.encoded);
    }
    if (origin->consumer.n > 0 && span_equal(origin->topic, d->topic)) {
        amqp1_put_string(out, span_str(BUS_SUBSCRIPTION_PROPERTY));
        amqp1_put_string(out, origin->consumer);
    }
    amqp1_end(out, mark);
}

static void write_section(uint64_t descriptor, const struct amqp1_value *map, struct buf *out) {
    if (map->count == 0)
        return;
    amqp1_put_descriptor(out, descriptor);
    buf_add_span(out, map->encoded);
}

bool bus_delivery_write(struct bus_converter *c, const struct source_delivery *d, bool keeps_id,
                        struct buf *out) {
    const struct source_record *r = &d->record;
    buf_clear(&c->header_text);
    if (r->metadata.headers.n > 0 && metadata_unpack(r->envelope).headers.p == NULL)
        headers_to_json(r->metadata.headers, NULL, &c->header_text);
    const struct message_view stored = {.payload = r->value,
                                        .key = r->key,
                                        .envelope = r->envelope,
                                        .headers = buf_span(&c->header_text)};
    struct amqp1_message m;
    buf_clear(&c->sections);
    amqp1_from_model(&c->amqp, &stored,
                     &(struct amqp1_additions){.is_reserved = is_broker_annotation}, &c->sections);
    if (!amqp1_message_read(buf_span(&c->sections), &m))
        return false;
    write_header(&m, out);
    write_section(AMQP1_MESSAGE_ANNOTATIONS, &m.annotations, out);
    write_properties(&m, keeps_id ? span_of(NULL, 0) : d->mark, out);
    write_application_properties(&m, d, keeps_id, out);
    buf_add_span(out, m.encoded_body);
    write_section(AMQP1_FOOTER, &m.footer, out);
    return true;
}
