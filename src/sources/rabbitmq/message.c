#include "sources/rabbitmq/message.h"

#include "base/be.h"
#include "base/number.h"
#include "model/metadata/value.h"
#include "sources/dialects.h"
#include "wire/amqp/content.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define SECONDS_MAX UINT64_C(253402300799)       /* the end of the year 9999 */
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

static bool starts_with(struct span text, struct span prefix) {
    return text.n >= prefix.n && span_equal(span_of(text.p, prefix.n), prefix);
}

/* An expiry that follows another failure took place in a delay queue. */
static const struct death *find_failure(const struct envelope *v) {
    for (size_t i = 0; i < v->death_count; i++)
        if (v->deaths[i].reason != REASON_EXPIRED)
            return &v->deaths[i];
    return &v->deaths[0];
}

static void read_x_death(const struct rabbit_delivery *d, const struct content_head *c,
                         struct envelope *v, struct source_record *r) {
    if (!content_take_deaths(c, v))
        return;
    const struct death *death = find_failure(v);
    struct rabbit_hop hop = {death->queue, death->exchange,
                             death->key_count > 0 ? death->keys[0] : v->keys[0]};
    r->origin.dialect = span_str("x-death");
    for (size_t i = 0; i < v->death_count; i++)
        r->died_after = MAX(r->died_after, v->deaths[i].at);
    /* After a wait queue, it was the consumer of the next queue that published the letter. */
    if (death->reason != REASON_EXPIRED || d->follow_expiry == NULL ||
        !d->follow_expiry(d->context, &hop)) {
        r->origin.native = death->expiration;
        r->reason = death->reason;
        if (death->reason == REASON_REJECTED)
            r->origin.attempts = death->count;
        /* An entry has the time of its first death only. The latest entry comes first. */
        if (death->count == 1 && v->deaths[0].count == 1)
            r->died_at = r->died_after;
    }
    r->origin.topic = hop.queue;
    v->exchange = hop.exchange;
    v->keys[0] = hop.key;
    v->death_count = 0; /* the queues are not Nixie's; x-death remains a header */
}

/* A framework that records only the exchange and key of a delivery takes Nixie's route for the application's. */
static void correct_redriven_origin(struct source_route route, struct source_record *r) {
    const struct span prefix = span_str(RABBIT_EXCHANGE_PREFIX);
    struct source_origin *o = &r->origin;
    if (starts_with(route.exchange, prefix))
        o->topic = span_of(route.exchange.p + prefix.n, route.exchange.n - prefix.n);
    else if (route.exchange.n == 0 && span_equal_str(o->dialect, "spring") &&
             span_equal(o->topic, route.key) && !starts_with(o->read_from, route.key))
        o->topic = (struct span){0}; /* the header BCC may have selected the queue */
}

/* AMQP specifies seconds, but some clients write milliseconds. */
static int64_t read_timestamp(const struct content_head *c) {
    const uint64_t n =
        c->values[PLACE_TIMESTAMP].n == 8 ? be_get64(c->values[PLACE_TIMESTAMP].p) : 0;
    if (n == 0 || n > SECONDS_MAX * 1000)
        return -1;
    return (int64_t)(n > SECONDS_MAX ? n : n * 1000);
}

/* Spring records only an exchange and a key. The topic of Watermill or of a mapping is a queue, or else an exchange. */
static struct span infer_queue(const struct rabbit_delivery *d, struct source_route route,
                               const struct source_origin *o) {
    const struct span none = span_str("");
    if (span_equal_str(o->dialect, "spring") && o->topic.n == 0 && route.exchange.n > 0)
        return d->find_queue(d->context, route.exchange, route.key);
    const bool may_be_exchange =
        span_equal_str(o->dialect, "watermill") || span_equal_str(o->dialect, "custom");
    if (may_be_exchange && o->topic.n > 0 && d->find_queue(d->context, none, o->topic).n == 0)
        return d->find_queue(d->context, o->topic, none);
    return none;
}

static void read_failure(struct rabbit_message *m, const struct rabbit_delivery *d,
                         const struct content_head *c, struct envelope *v) {
    struct source_record *r = &m->record;
    struct source_route route = {d->exchange, d->routing_key};
    read_x_death(d, c, v, r);
    r->redrive_mark = header_text(c, SOURCE_REDRIVE_HEADER);
    r->origin.timestamp = read_timestamp(c);
    if (r->died_after == 0)
        r->died_after = MAX(r->origin.timestamp, 0);
    r->metadata.headers = header_list(c);
    r->metadata.properties[STANDARD_CONTENT_TYPE] = content_text(c, PLACE_CONTENT_TYPE);
    if (!source_dialect_read_routed(d->config, r, &route, &m->text))
        return;
    v->exchange = route.exchange;
    v->keys[0] = route.key;
    r->origin.native = content_text(c, PLACE_EXPIRATION);
    if (r->redrive_mark.n > 0)
        correct_redriven_origin(route, r);
    const struct span queue =
        d->find_queue != NULL ? infer_queue(d, route, &r->origin) : span_str("");
    if (queue.n > 0) {
        r->origin.topic = queue;
        r->origin.note = span_str(SOURCE_BINDING_NOTE);
    }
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
    buf_init(&m->native, SIZE_MAX);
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
        read_failure(m, d, &c, &v);
    if (!d->is_live && !span_equal(d->routing_key, d->queue)) {
        buf_add_span(&m->native, r->origin.native);
        buf_add_byte(&m->native, '\n');
        buf_add_span(&m->native, d->routing_key);
        r->origin.native = buf_span(&m->native);
    }
    if (d->is_live) /* 0 only demands a consumer that is ready, which Nixie was */
        r->ttl_ms = MAX(rabbit_message_ttl_ms(r), 0);
    r->origin.needs_target = r->origin.topic.n == 0;
    if (!span_is_utf8(v.exchange))
        v.exchange = (struct span){0};
    pack_envelope(&c, &v, &m->envelope);
    r->envelope = buf_span(&m->envelope);
    m->identity = hash128(r->value, hash64(r->envelope, hash64(d->queue, 0)));
    r->identity = span_of(&m->identity, sizeof m->identity);
    r->copy_key = m->identity.lo;
}

void rabbit_message_release(struct rabbit_message *m) {
    buf_release(&m->envelope);
    buf_release(&m->native);
    buf_release(&m->text);
}

/* -- stored letters -------------------------------------------------------------------------- */

struct native {
    struct span expiration, dead_letter_key; /* the key's p is NULL if it was the queue's name */
};

static struct native read_native(struct span native) {
    const uint8_t *end = native.n > 0 ? memchr(native.p, '\n', native.n) : NULL;
    if (end == NULL)
        return (struct native){.expiration = native};
    const size_t n = (size_t)(end - native.p);
    return (struct native){span_of(native.p, n),
                           span_of(end + 1, MIN(native.n - n - 1, ENVELOPE_TEXT))};
}

static void read_stored(const struct source_record *r, struct envelope *v, struct content_head *c) {
    if (envelope_unpack(r->envelope, v) != OK)
        envelope_init(v);
    if (content_read_properties(v->properties, c) != OK)
        *c = (struct content_head){0};
}

struct span rabbit_message_routing_key(const struct source_record *r, struct span queue,
                                       bool is_return) {
    struct span key = {0};
    struct envelope v;
    if (is_return)
        key = read_native(r->origin.native).dead_letter_key;
    else if (envelope_unpack(r->envelope, &v) == OK && v.key_count > 0 &&
             (v.exchange.n > 0 || !(span_equal(v.keys[0], r->origin.topic) ||
                                    span_equal(v.keys[0], r->origin.read_from))))
        key = v.keys[0].n > 0 ? v.keys[0] : span_str("");
    return key.p != NULL && span_is_utf8(key) ? key : queue;
}

enum reason rabbit_message_death_reason(const struct source_record *r) {
    struct envelope v;
    struct content_head c;
    read_stored(r, &v, &c);
    if (!span_equal_str(r->origin.dialect, "x-death") || !content_take_deaths(&c, &v))
        return REASON_NONE;
    const struct death *death = find_failure(&v);
    return span_equal(death->queue, r->origin.topic) ? death->reason : REASON_NONE;
}

struct span rabbit_message_expiry_key(const struct source_record *r, struct span queue) {
    struct envelope v;
    struct content_head c;
    read_stored(r, &v, &c);
    (void)content_take_deaths(&c, &v);
    for (const struct death *d = v.deaths; d < v.deaths + v.death_count; d++)
        if (d->reason == REASON_EXPIRED && span_equal(d->queue, queue))
            return d->key_count > 0 && d->keys[0].n > 0 ? d->keys[0] : span_str("");
    return (struct span){0};
}

int64_t rabbit_message_ttl_ms(const struct source_record *r) {
    uint64_t ms;
    return number_parse(read_native(r->origin.native).expiration, EXPIRATION_MS_MAX, &ms)
               ? (int64_t)ms
               : -1;
}

/* An entry has the time of its first death in whole seconds, so the first wait began at the preceding death. */
static int64_t wait_ms(const struct envelope *v, const struct death *expiry) {
    uint64_t expiration;
    if (number_parse(expiry->expiration, EXPIRATION_MS_MAX, &expiration))
        return (int64_t)expiration;
    int64_t began_at = 0;
    for (const struct death *d = v->deaths; d < v->deaths + v->death_count; d++)
        if (d != expiry && d->at > began_at && d->at < expiry->at)
            began_at = d->at;
    return began_at > 0 ? expiry->at - began_at + 1000 : 0;
}

size_t rabbit_message_waits(const struct source_record *r, struct span queue,
                            struct rabbit_wait ret[static RABBIT_WAITS_MAX]) {
    struct envelope v;
    struct content_head c;
    read_stored(r, &v, &c);
    (void)content_take_deaths(&c, &v);
    size_t count = 0;
    for (const struct death *d = v.deaths; d < v.deaths + v.death_count && count < RABBIT_WAITS_MAX;
         d++)
        if (d->reason == REASON_EXPIRED && !span_equal(d->queue, queue))
            ret[count++] =
                (struct rabbit_wait){d->queue, MIN(wait_ms(&v, d), RABBIT_RETRY_MS_MAX), d->count};
    return count;
}

int64_t rabbit_waits_total_ms(const struct rabbit_wait *waits, size_t count, int64_t attempts) {
    double total = 0, longest = 0, uncounted = (double)attempts; /* the counts are not trusted */
    for (const struct rabbit_wait *w = waits; w < waits + count; w++) {
        total += (double)w->ms * w->count;
        longest = MAX(longest, (double)w->ms);
        uncounted -= w->count;
    }
    return (int64_t)MIN(total + longest * MAX(uncounted, 0), RABBIT_RETRY_MS_MAX);
}

int64_t rabbit_message_retry_ms(const struct source_record *r, struct span queue) {
    struct rabbit_wait waits[RABBIT_WAITS_MAX];
    const size_t count = rabbit_message_waits(r, queue, waits);
    return rabbit_waits_total_ms(waits, count, 0);
}

/* -- writing --------------------------------------------------------------------------------- */

static bool is_routing_header(struct span name) {
    return span_equal_str(name, "CC") || is_delivery_header(name);
}

/* Applications count attempts by the death headers. */
static bool is_stale_header(struct span name) {
    return is_routing_header(name) || content_is_of_deaths(name) ||
           span_equal_str(name, SOURCE_REDRIVE_HEADER);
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

bool rabbit_message_loses_user(const struct source_record *r, const char *user) {
    struct envelope v;
    struct content_head c;
    read_stored(r, &v, &c);
    const struct span id = content_text(&c, PLACE_USER_ID);
    return id.n > 0 && !span_equal_str(id, user);
}

void rabbit_message_write(const struct source_delivery *d, const char *user, bool has_bcc,
                          struct buf *out) {
    static const uint8_t persistent = 2;
    const struct source_record *r = &d->record;
    struct envelope v;
    struct content_head c;
    read_stored(r, &v, &c);
    if (!d->is_return) /* the broker must not lose it in a restart */
        c.values[PLACE_DELIVERY_MODE] = span_of(&persistent, 1);
    if (!span_equal_str(content_text(&c, PLACE_USER_ID), user)) /* the broker would refuse it */
        c.values[PLACE_USER_ID] = (struct span){0};
    const int64_t ttl_ms = d->is_return ? -1 : rabbit_message_ttl_ms(r);
    char expiration[24];
    if (ttl_ms >= 0) {
        expiration[0] = (char)snprintf(expiration + 1, sizeof expiration - 1, "%" PRId64, ttl_ms);
        c.values[PLACE_EXPIRATION] = span_of(expiration, 1 + (size_t)expiration[0]);
    }

    struct buf table;
    buf_init(&table, SIZE_MAX);
    copy_headers(r->metadata.headers, d->is_return ? is_routing_header : is_stale_header, &table);
    if (!d->is_return)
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
