#include "sources/rabbitmq/message.h"

#include "base/be.h"
#include "base/number.h"
#include "model/metadata/told.h"
#include "model/metadata/value.h"
#include "wire/amqp/content.h"

#define EXPIRATION_MS_MAX UINT64_C(315360000000) /* RabbitMQ's limit of ten years */

/* -- properties ------------------------------------------------------------------------------ */

static struct span header_list(const struct content_head *c) {
    struct span table = content_headers(c);
    return table.n > 0 ? span_of(table.p + 4, table.n - 4) : table;
}

/* p is NULL if there is no such string header. */
static struct span header_text(const struct content_head *c, const char *name) {
    struct typed_header h;
    for (struct span list = header_list(c); typed_header_next(&list, &h);)
        if (h.value.type == VALUE_STRING && span_equal_str(h.name, name))
            return h.value.bytes;
    return (struct span){0};
}

/* Starts a table in an empty buffer; set_headers completes it. */
static void copy_headers(struct span list, bool (*is_omitted)(struct span name),
                         struct buf *table) {
    struct table_item item;
    be_add32(table, 0);
    while (table_next(&list, &item))
        if (item.key.n <= UINT8_MAX && !is_omitted(item.key))
            buf_add_span(table, item.whole);
}

static void set_headers(struct content_head *c, struct buf *table) {
    be_put32(table->p, (uint32_t)(table->n - 4));
    c->values[PLACE_HEADERS] = table->n > 4 ? buf_span(table) : (struct span){0};
}

static void write_properties(const struct content_head *c, struct buf *out) {
    uint16_t flags = 0;
    for (unsigned p = 0; p < PLACE_COUNT; p++)
        if (c->values[p].n > 0)
            flags |= PLACE_FLAG(p);
    be_add16(out, flags);
    for (unsigned p = 0; p < PLACE_COUNT; p++)
        buf_add_span(out, c->values[p]);
}

/* These describe the delivery to Nixie, and change when it is repeated. */
static bool is_delivery_header(struct span name) {
    return span_equal_str(name, "x-delivery-count") || span_equal_str(name, "x-acquired-count") ||
           span_equal_str(name, "BCC");
}

/* -- reading --------------------------------------------------------------------------------- */

/* Empty if the name does not end with the suffix. */
static struct span without_suffix(struct span name, const char *suffix) {
    size_t n = strlen(suffix);
    return name.n > n && memcmp(name.p + name.n - n, suffix, n) == 0 ? span_of(name.p, name.n - n)
                                                                     : (struct span){0};
}

/* An expiry that follows another failure took place in a delay queue. */
static const struct death *find_failure(const struct envelope *v) {
    for (size_t i = 0; i < v->death_count; i++)
        if (v->deaths[i].reason != REASON_EXPIRED)
            return &v->deaths[i];
    return &v->deaths[0];
}

static void read_x_death(const struct content_head *c, struct envelope *v,
                         struct source_record *r) {
    if (!content_take_deaths(c, v))
        return;
    const struct death *death = find_failure(v);
    r->origin.dialect = span_str("x-death");
    r->origin.topic = death->queue;
    r->origin.native = death->expiration;
    r->reason = death->reason;
    if (death->reason == REASON_REJECTED)
        r->origin.attempts = death->count;
    if (death->count == 1) /* the entry has the time of its first death only */
        r->died_at = death->at;
    v->exchange = death->exchange;
    if (death->key_count > 0)
        v->keys[0] = death->keys[0];
    v->death_count = 0; /* the queues are not Nixie's; x-death remains a header */
}

/* Spring names the exchange and the key, which identify a queue only for the default exchange. */
static struct span spring_queue(const struct envelope *v, const struct source_record *r) {
    if (r->reason == REASON_REJECTED)
        return r->origin.topic;
    return v->exchange.n == 0 ? v->keys[0] : without_suffix(r->origin.read_from, ".dlq");
}

/* These frameworks publish a copy to the error queue, so any x-death is about an earlier event. */
static void read_framework(const struct content_head *c, struct envelope *v,
                           struct source_record *r) {
    struct source_origin *o = &r->origin;
    struct span failed_queue = header_text(c, "NServiceBus.FailedQ"),
                reason = header_text(c, "MT-Reason"),
                input_queue = without_suffix(
                    o->read_from, span_equal_str(reason, "fault") ? "_error" : "_skipped"),
                exchange = header_text(c, "x-original-exchange"),
                key = header_text(c, "x-original-routingKey");
    if (failed_queue.n > 0) {
        o->dialect = span_str("nservicebus");
        o->topic = failed_queue;
    } else if (reason.n > 0 && input_queue.n > 0) {
        o->dialect = span_str("masstransit");
        o->topic = input_queue;
    } else if (key.p != NULL && key.n <= ENVELOPE_TEXT && exchange.n <= ENVELOPE_TEXT) {
        v->exchange = exchange;
        v->keys[0] = key;
        o->dialect = span_str("spring");
        o->topic = spring_queue(v, r);
    } else {
        return;
    }
    r->reason = REASON_NONE;
    r->died_at = 0;
    o->attempts = -1;
    o->native = content_text(c, PLACE_EXPIRATION);
}

static void read_failure(struct rabbit_message *m, const struct content_head *c,
                         struct envelope *v) {
    struct source_record *r = &m->record;
    read_x_death(c, v, r);
    read_framework(c, v, r);
    r->redrive_mark = header_text(c, SOURCE_REDRIVE_HEADER);
    headers_to_json(header_list(c), "x-death", &m->text);
    if (!told_may_hold(buf_span(&m->text)))
        return;
    struct json_error error;
    m->headers = json_parse(buf_span(&m->text), &error);
    const struct told_failure failure = told_read(m->headers);
    r->error_class = failure.error_class;
    r->error = failure.error;
    r->detail = failure.detail;
}

static void keep_unreadable(struct rabbit_message *m, struct span header) {
    struct source_record *r = &m->record;
    base64_encode(header, &m->text);
    r->is_dead = r->origin.is_incomplete = true;
    r->reason = REASON_PERMANENT;
    r->error_class = span_str("UnreadableRecord");
    r->error = span_str("the properties are malformed or nested too deeply");
    r->detail = buf_span(&m->text);
    r->origin.note = span_str("The error detail is the content header in base64.");
}

static void pack_envelope(struct content_head *c, struct envelope *v, struct buf *out) {
    struct buf table, list;
    buf_init(&table, SIZE_MAX);
    buf_init(&list, SIZE_MAX);
    copy_headers(header_list(c), is_delivery_header, &table);
    set_headers(c, &table);
    c->values[PLACE_EXPIRATION] = (struct span){0};
    write_properties(c, &list);
    v->properties = buf_span(&list);
    envelope_pack(out, v);
    buf_release(&list);
    buf_release(&table);
}

void rabbit_message_init(struct rabbit_message *m, const struct rabbit_delivery *d) {
    *m = (struct rabbit_message){.record = {.value = d->body.n > 0 ? d->body : span_str(""),
                                            .origin = SOURCE_ORIGIN_UNKNOWN,
                                            .is_dead = !d->is_live,
                                            .is_identity_weak = true,
                                            .is_redelivered = d->is_redelivered}};
    buf_init(&m->envelope, SIZE_MAX);
    buf_init(&m->text, SIZE_MAX);
    struct source_record *r = &m->record;
    struct envelope v;
    envelope_init(&v);
    v.exchange = d->exchange;
    v.keys[v.key_count++] = d->routing_key;
    struct content_head c;
    if (content_head_read(d->header, &c) != OK) {
        c = (struct content_head){0};
        keep_unreadable(m, d->header);
    }
    r->origin.native = content_text(&c, PLACE_EXPIRATION);
    if (d->is_live)
        r->origin.topic = d->queue;
    else
        r->origin.read_from = d->queue;
    if (!d->is_live && !r->origin.is_incomplete)
        read_failure(m, &c, &v);
    r->origin.needs_target = r->origin.topic.n == 0;
    if (!span_is_utf8(v.exchange))
        v.exchange = (struct span){0};
    pack_envelope(&c, &v, &m->envelope);
    r->envelope = buf_span(&m->envelope);
    m->identity = hash128(r->value, hash64(r->envelope, hash64(d->queue, 0)));
    r->identity = span_of(&m->identity, sizeof m->identity);
}

void rabbit_message_release(struct rabbit_message *m) {
    json_free(m->headers);
    buf_release(&m->envelope);
    buf_release(&m->text);
}

struct span rabbit_message_mark(struct span header) {
    struct content_head c;
    return content_head_read(header, &c) == OK ? header_text(&c, SOURCE_REDRIVE_HEADER)
                                               : (struct span){0};
}

/* -- writing --------------------------------------------------------------------------------- */

/* CC would route the message again, and applications count attempts by the others. */
static bool is_stale_header(struct span name) {
    static const char *const names[] = {"CC",
                                        SOURCE_REDRIVE_HEADER,
                                        "x-original-exchange",
                                        "x-original-routingKey",
                                        "MT-Reason",
                                        "MT-Redelivery-Count",
                                        "NServiceBus.FailedQ",
                                        "NServiceBus.Retries",
                                        "NServiceBus.Retries.Timestamp",
                                        "NServiceBus.TimeOfFailure"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (span_equal_str(name, names[i]))
            return true;
    return is_delivery_header(name) || content_is_of_deaths(name) || told_is_failure_header(name);
}

static void add_header(struct buf *table, const char *name, enum value_type type,
                       struct span bytes) {
    typed_header_encode(&(struct typed_header){span_str(name), {.type = type, .bytes = bytes}},
                        table);
}

static void add_bcc(struct buf *table, struct span queue) {
    struct buf array;
    buf_init(&array, SIZE_MAX);
    value_encode(&(struct value){.type = VALUE_STRING, .bytes = queue}, &array);
    add_header(table, "BCC", VALUE_ARRAY, buf_span(&array));
    buf_release(&array);
}

struct span rabbit_message_routing_key(const struct source_delivery *d) {
    struct envelope v;
    return envelope_unpack(d->record.envelope, &v) == OK && v.key_count > 0 ? v.keys[0] : d->topic;
}

void rabbit_message_write(const struct source_delivery *d, const char *user, bool has_bcc,
                          struct buf *out) {
    static const uint8_t persistent = 2;
    const struct source_record *r = &d->record;
    struct envelope v;
    struct content_head c;
    if (envelope_unpack(r->envelope, &v) != OK || content_read_properties(v.properties, &c) != OK)
        c = (struct content_head){0};
    c.values[PLACE_DELIVERY_MODE] =
        span_of(&persistent, 1); /* the broker will have the only copy */
    if (!span_equal_str(content_text(&c, PLACE_USER_ID), user)) /* the broker would refuse it */
        c.values[PLACE_USER_ID] = (struct span){0};
    uint8_t expiration[24] = {(uint8_t)r->origin.native.n};
    uint64_t ms;
    if (number_parse(r->origin.native, EXPIRATION_MS_MAX, &ms)) {
        memcpy(expiration + 1, r->origin.native.p, r->origin.native.n);
        c.values[PLACE_EXPIRATION] = span_of(expiration, 1 + r->origin.native.n);
    }

    struct buf table;
    buf_init(&table, SIZE_MAX);
    copy_headers(r->metadata.headers, is_stale_header, &table);
    add_header(&table, SOURCE_REDRIVE_HEADER, VALUE_STRING, d->mark);
    if (has_bcc)
        add_bcc(&table, d->topic);
    set_headers(&c, &table);
    be_add16(out, CONTENT_CLASS);
    be_add16(out, 0);
    be_add64(out, r->value.n);
    write_properties(&c, out);
    buf_release(&table);
}
