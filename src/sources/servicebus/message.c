#include "sources/servicebus/message.h"

#include "base/clock.h"
#include "base/glob.h"
#include "base/hash.h"
#include "base/limits.h"
#include "model/metadata/properties.h"
#include "sources/dialects.h"
#include "wire/amqp1/writer.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define REASON_PROPERTY "DeadLetterReason"
#define DESCRIPTION_PROPERTY "DeadLetterErrorDescription"

void bus_converter_init(struct bus_converter *c) {
    amqp1_converter_init(&c->amqp);
    c->sections = c->properties = c->envelope = c->dialect_texts = (struct buf){.max = SIZE_MAX};
}

void bus_converter_release(struct bus_converter *c) {
    amqp1_converter_release(&c->amqp);
    buf_release(&c->sections);
    buf_release(&c->properties);
    buf_release(&c->envelope);
    buf_release(&c->dialect_texts);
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

int64_t bus_sequence_of(const struct amqp1_message *m) {
    return number_of(amqp1_map_get(&m->annotations, "x-opt-sequence-number"), INT64_MAX - 1);
}

int64_t bus_enqueued_time_of(const struct amqp1_message *m) {
    return number_of(amqp1_map_get(&m->annotations, "x-opt-enqueued-time"), LIMIT_TIME_MS);
}

void bus_sent_id(struct span message_id, struct span path, char ret[static SOURCE_TEXT_MAX]) {
    char lower[BUS_PATH_SIZE];
    size_t n = 0;
    for (; n < path.n && n < sizeof lower; n++)
        lower[n] = (char)tolower(path.p[n]);
    snprintf(ret, SOURCE_TEXT_MAX, "%.*s %" PRIx64, (int)message_id.n, (const char *)message_id.p,
             hash64(span_of(lower, n), 0));
}

static bool is_death_property(struct span name) {
    return span_equal_str(name, REASON_PROPERTY) || span_equal_str(name, DESCRIPTION_PROPERTY);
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
    o->timestamp = bus_enqueued_time_of(m);
    r->died_after = !from->is_live && o->timestamp > 0 ? o->timestamp : 0;
    int64_t sequence = bus_sequence_of(m);
    /* A dead letter keeps its number, but an error queue numbers its messages in the order of their deaths. */
    if (from->origin.target.n > 0)
        o->offset = sequence;
    else if (forwarder.n > 0)
        o->offset =
            number_of(amqp1_map_get(&m->annotations, "x-opt-enqueue-sequence-number"), INT64_MAX);
    if (sequence < 0)
        return;
    snprintf(c->identity, sizeof c->identity, "%" PRId64 " %" PRId64 " %s", sequence, o->timestamp,
             from->path);
    r->identity = span_of(c->identity, strlen(c->identity));
    r->copy_key = hash64(r->identity, 0);
    /* As text: those of a partitioned entity exceed the integers of JSON. */
    o->message_id = span_of(c->identity, strcspn(c->identity, " "));
}

/* The broker's account of where a message failed is certain; a framework's may be left from an earlier failure. A consumer
 * is always a subscription. */
static void apply_dialect(struct bus_converter *c, const struct source_config *config,
                          struct source_record *r) {
    struct source_origin *o = &r->origin;
    struct bus_origin origin = {o->topic, o->consumer};
    r->metadata = metadata_unpack(r->envelope);
    source_dialect_read(config, r, &c->dialect_texts);
    if (origin.target.n == 0)
        origin = bus_origin_of(o->topic);
    /* MassTransit's input address names a subscription; the consumers of other dialects do not. */
    if (origin.subscription.n == 0 && span_equal_str(o->dialect, "masstransit") &&
        span_equal(origin.target, o->topic))
        origin.subscription = o->consumer;
    o->topic = origin.target;
    o->consumer = origin.subscription;
    o->needs_target = o->topic.n == 0;
}

/* Only a message that the broker itself dead-lettered is certainly the one that was sent with its id. */
static void read_sent_id(struct bus_converter *c, const struct source_config *config,
                         const struct amqp1_message *m, struct source_record *r) {
    const struct amqp1_value field = amqp1_list_field(&m->properties, AMQP1_MESSAGE_ID);
    const struct span id = amqp1_text(&field);
    if (r->origin.topic.n == 0 || id.n > STANDARD_PROPERTY_BYTES_MAX ||
        redrive_mark_parse(id).id == 0)
        return;
    char path[BUS_PATH_SIZE];
    bus_consumed_path(config, r->origin.topic, &r->origin, path);
    bus_sent_id(id, span_str(path), c->sent_id);
    r->sent_id = span_str(c->sent_id);
}

/* The broker adds its two properties even to a message that is at the limit. The letter keeps them as its error. */
static struct amqp1_message fit_properties(struct bus_converter *c, struct amqp1_message m) {
    if (m.application_properties.bytes.n <= LIMIT_HEADERS)
        return m;
    buf_clear(&c->properties);
    size_t mark = amqp1_begin_map(&c->properties);
    struct amqp1_items entries = amqp1_items_of(&m.application_properties);
    for (struct amqp1_value key, value; amqp1_next_entry(&entries, &key, &value);)
        if (!is_death_property(amqp1_text(&key)))
            buf_add(&c->properties, key.encoded.p, key.encoded.n + value.encoded.n);
    amqp1_end(&c->properties, mark);
    m.application_properties = amqp1_decode(buf_span(&c->properties));
    return m;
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

struct source_record bus_record_read(struct bus_converter *c, const struct source_config *config,
                                     const struct bus_entity *from, struct span encoded) {
    struct source_record r = {.origin = SOURCE_ORIGIN_UNKNOWN, .is_dead = !from->is_live};
    struct amqp1_message m;
    struct message_new model = {0};
    struct span id;
    const char *error = "The message is malformed, or nested too deeply.";
    if (amqp1_message_read(encoded, &m)) {
        m.delivery_annotations = (struct amqp1_value){0}; /* they have the broker's lock token */
        const struct amqp1_message fitted = fit_properties(c, m);
        error = amqp1_to_model(&c->amqp, &fitted, &model, &id);
    } else {
        m = (struct amqp1_message){0};
    }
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
        r.enqueued_at = MAX(r.origin.timestamp, 0);
        read_failure(&m, &r);
        read_sent_id(c, config, &m, &r);
        apply_dialect(c, config, &r);
    } else if (model.ttl_ms > 0 && r.origin.timestamp >= 0) {
        r.ttl_ms = MAX(r.origin.timestamp + model.ttl_ms - clock_now_ms(), 1);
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
    return is_death_property(name) || span_equal_str(name, SOURCE_REDRIVE_HEADER) ||
           span_equal_str(name, BUS_SUBSCRIPTION_PROPERTY);
}

/* Its headers are those of `metadata`, which a dialect or an edit may have changed. */
static struct span current_envelope(struct bus_converter *c, const struct source_record *r) {
    struct envelope envelope;
    struct properties properties;
    if (envelope_unpack(r->envelope, &envelope) != OK ||
        !properties_read(envelope.properties, &properties))
        return r->envelope;
    properties.has |= PROPERTY_HEADERS;
    properties.headers = r->metadata.headers;
    buf_clear(&c->properties);
    buf_clear(&c->envelope);
    properties_write(&properties, &c->properties);
    envelope.properties = buf_span(&c->properties);
    envelope_pack(&c->envelope, &envelope);
    return buf_span(&c->envelope);
}

bool bus_letter_read(struct bus_converter *c, const struct source_record *r,
                     struct amqp1_message *ret) {
    const struct message_view stored = {
        .payload = r->value, .key = r->key, .envelope = current_envelope(c, r)};
    buf_clear(&c->sections);
    amqp1_from_model(&c->amqp, &stored,
                     &(struct amqp1_additions){.is_reserved = is_broker_annotation}, &c->sections);
    return amqp1_message_read(buf_span(&c->sections), ret);
}

/* Ends the section that begins at `start` in its shortest form, because the message may be at the size limit. */
static void end_section(size_t start, size_t mark, bool is_map, struct buf *out) {
    enum { LONG_HEAD_BYTES = 9, SHORT_HEAD_BYTES = 3, LIST8 = 0xc0, MAP8 = 0xc1 };
    amqp1_end(out, mark);
    const struct amqp1_value section = amqp1_decode(span_of(out->p + mark, out->n - mark));
    if (section.count == 0) {
        out->n = start;
    } else if (section.bytes.n < UINT8_MAX) {
        const uint8_t head[SHORT_HEAD_BYTES] = {
            is_map ? MAP8 : LIST8, (uint8_t)(section.bytes.n + 1), (uint8_t)section.count};
        memmove(out->p + mark + sizeof head, section.bytes.p, section.bytes.n);
        memcpy(out->p + mark, head, sizeof head);
        out->n -= LONG_HEAD_BYTES - SHORT_HEAD_BYTES;
    }
}

/* A field with `bytes` but no encoding is a new string. */
static void write_fields(uint64_t descriptor, const struct amqp1_value *fields, size_t count,
                         struct buf *out) {
    while (count > 0 && fields[count - 1].type == AMQP1_NULL)
        count--;
    size_t start = out->n;
    amqp1_put_descriptor(out, descriptor);
    size_t mark = amqp1_begin_list(out);
    for (const struct amqp1_value *f = fields; f < fields + count; f++) {
        if (f->encoded.n == 0 && f->bytes.n > 0)
            amqp1_put_string(out, f->bytes);
        else
            amqp1_put_encoded(out, f->encoded);
    }
    end_section(start, mark, false, out);
}

/* The greatest TTL stands for a longer one, so the entity's default applies instead. */
static void write_header(const struct amqp1_message *m, struct buf *out) {
    struct amqp1_value fields[AMQP1_TTL + 1];
    amqp1_list_fields(&m->header, fields, AMQP1_TTL + 1);
    if (fields[AMQP1_TTL].number >= UINT32_MAX)
        fields[AMQP1_TTL] = (struct amqp1_value){0};
    write_fields(AMQP1_HEADER, fields, AMQP1_TTL + 1, out);
}

/* The broker gives a message without an id a new one. */
static void write_properties(const struct amqp1_message *m, const struct amqp1_value *new_id,
                             struct buf *out) {
    struct amqp1_value fields[AMQP1_PROPERTY_FIELDS];
    amqp1_list_fields(&m->properties, fields, AMQP1_PROPERTY_FIELDS);
    fields[AMQP1_ABSOLUTE_EXPIRY_TIME] = (struct amqp1_value){0};
    if (new_id != NULL)
        fields[AMQP1_MESSAGE_ID] = *new_id;
    write_fields(AMQP1_PROPERTIES, fields, AMQP1_PROPERTY_FIELDS, out);
}

static void add_redrive_properties(const struct amqp1_message *m, const struct source_delivery *d,
                                   bool keeps_id, struct buf *out) {
    const struct amqp1_value id = amqp1_list_field(&m->properties, AMQP1_MESSAGE_ID);
    const struct source_origin *origin = &d->record.origin;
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
}

static bool write_application_properties(const struct amqp1_message *m,
                                         const struct source_delivery *d, bool keeps_id,
                                         bool has_additions, struct buf *out) {
    size_t start = out->n;
    amqp1_put_descriptor(out, AMQP1_APPLICATION_PROPERTIES);
    size_t mark = amqp1_begin_map(out);
    struct amqp1_items entries = amqp1_items_of(&m->application_properties);
    for (struct amqp1_value key, value; amqp1_next_entry(&entries, &key, &value);)
        if (d->is_return || !is_stale_property(amqp1_text(&key)))
            buf_add(out, key.encoded.p, key.encoded.n + value.encoded.n);
    if (has_additions)
        add_redrive_properties(m, d, keeps_id, out);
    end_section(start, mark, true, out);
    return !has_additions || out->n - start <= LIMIT_HEADERS;
}

static void write_map(uint64_t descriptor, const struct amqp1_value *map, struct buf *out) {
    size_t start = out->n;
    amqp1_put_descriptor(out, descriptor);
    size_t mark = amqp1_begin_map(out);
    buf_add_span(out, map->bytes);
    end_section(start, mark, true, out);
}

bool bus_delivery_write(const struct amqp1_message *m, const struct source_delivery *d,
                        bool keeps_id, enum bus_additions additions, struct buf *out) {
    const struct amqp1_value mark = {.type = AMQP1_STRING, .bytes = d->mark}, none = {0};
    write_header(m, out);
    write_map(AMQP1_MESSAGE_ANNOTATIONS, &m->annotations, out);
    write_properties(m,
                     keeps_id || d->is_return       ? NULL
                     : additions == BUS_ADD_NOTHING ? &none
                                                    : &mark,
                     out);
    bool fits = write_application_properties(m, d, keeps_id,
                                             additions == BUS_ADD_ALL && !d->is_return, out);
    buf_add_span(out, m->encoded_body);
    write_map(AMQP1_FOOTER, &m->footer, out);
    return fits;
}
