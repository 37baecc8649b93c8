#include "sources/pubsub/message.h"

#include "base/glob.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/number.h"
#include "model/metadata/value.h"
#include "wire/pubsub/json.h"
#include "wire/pubsub/message.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define DEAD_LETTER "CloudPubSubDeadLetterSource"
#define SUBSCRIPTION_ATTRIBUTE "nixie-subscription"
#define ORDERING_KEY_HEADER "nixie-ordering-key"

enum { MESSAGE_ID_BYTES_MAX = 80 };

/* -- reading --------------------------------------------------------------------------------- */

/* -1 if it is invalid or before 1970. */
static int64_t read_time(struct span text) {
    Ps__Timestamp t = PS__TIMESTAMP__INIT;
    return pb_parse_timestamp(text, &t) && t.seconds >= 0 ? pb_timestamp_ms(&t) : -1;
}

static bool read_content(struct pulled_message *m, const struct json *message) {
    const struct json *data = json_get(message, "data"),
                      *attributes = json_get(message, "attributes");
    if (!json_is(message, JSON_OBJECT) || (attributes != NULL && !json_is(attributes, JSON_OBJECT)))
        return false;
    for (size_t i = 0; i < json_count(attributes); i++) {
        const struct json *v = json_member_at(attributes, i);
        if (!json_is(v, JSON_STRING))
            return false;
        const struct typed_header h = {json_name_at(attributes, i),
                                       {.type = VALUE_STRING, .bytes = json_string(v)}};
        typed_header_encode(&h, &m->headers);
    }
    m->record.metadata.headers = buf_span(&m->headers);
    return data == NULL ||
           (json_is(data, JSON_STRING) && base64_decode(json_string(data), &m->value) == OK);
}

/* Every subscription of a topic has its own copy of a message, with the same id. The time tells ids apart after a
 * restart of an emulator. */
static void set_identity(struct pulled_message *m, struct span id,
                         const struct remote_subscription *from) {
    if (id.n == 0 || id.n > MESSAGE_ID_BYTES_MAX)
        return;
    snprintf(m->identity, sizeof m->identity, "%.*s %" PRId64 " %s", (int)id.n, id.p,
             m->record.origin.timestamp, from->name.text);
    m->record.identity = span_str(m->identity);
    m->record.copy_key = hash64(m->record.identity, 0);
    m->record.origin.message_id = id;
}

struct resource_name pubsub_message_failed_in(const struct json *message, const char *project) {
    const struct json *attributes = json_get(message, "attributes");
    struct span owner = member_text(attributes, DEAD_LETTER "SubscriptionProject"),
                id = member_text(attributes, DEAD_LETTER "Subscription");
    struct buf name;
    buf_init(&name, SIZE_MAX);
    if (owner.n > 0) {
        buf_add_str(&name, "projects/");
        buf_add_span(&name, owner);
        buf_add_str(&name, "/" PUBSUB_SUBSCRIPTIONS "/");
    }
    buf_add_span(&name, id);
    const struct resource_name result =
        pubsub_name_read(project, PUBSUB_SUBSCRIPTIONS, buf_span(&name));
    buf_release(&name);
    return result;
}

static void read_failure(struct pulled_message *m, const struct json *message,
                         const char *project) {
    const struct json *attributes = json_get(message, "attributes");
    struct source_record *r = &m->record;
    r->error = member_text(attributes, DEAD_LETTER "DeliveryErrorMessage");
    r->died_at = r->origin.timestamp > 0 ? r->origin.timestamp : 0;
    r->redrive_mark = member_text(attributes, SOURCE_REDRIVE_HEADER);
    r->origin.needs_target = true;
    m->failed_in = pubsub_message_failed_in(message, project);
    if (m->failed_in.text[0] == '\0')
        return;
    uint64_t attempts;
    if (number_parse(member_text(attributes, DEAD_LETTER "DeliveryCount"), INT32_MAX, &attempts))
        r->origin.attempts = (int64_t)attempts;
    r->origin.timestamp = read_time(member_text(attributes, DEAD_LETTER "TopicPublishTime"));
    r->broker_headers = DEAD_LETTER "*";
    r->origin.consumer = span_str(m->failed_in.text);
    r->origin.dialect = span_str("pubsub");
    r->reason = REASON_DELIVERY_LIMIT;
}

/* A key would make workers take the messages one at a time, which a subscription without ordering does not. */
static void read_key(struct pulled_message *m, struct span key,
                     const struct remote_subscription *from) {
    if (key.n == 0)
        return;
    if (!from->is_live || from->is_ordered || from->is_hidden) {
        m->record.key = key;
        return;
    }
    const struct typed_header h = {span_str(ORDERING_KEY_HEADER),
                                   {.type = VALUE_STRING, .bytes = key}};
    typed_header_encode(&h, &m->headers);
}

static void keep_unreadable(struct pulled_message *m, const struct json *message) {
    struct source_record *r = &m->record;
    if (message != NULL)
        json_dump_exact(message, &m->value);
    r->is_dead = r->origin.is_incomplete = true;
    r->reason = REASON_PERMANENT;
    r->error_class = span_str("UnreadableRecord");
    r->error = span_str("the data is not base64, or an attribute is not a string");
    r->origin.note = span_str("The payload is the message as Pull returned it.");
}

void pulled_message_init(struct pulled_message *m, const struct json *message, const char *project,
                         const struct remote_subscription *from) {
    *m = (struct pulled_message){
        .record = {.origin = SOURCE_ORIGIN_UNKNOWN, .is_dead = !from->is_live}};
    buf_init(&m->value, SIZE_MAX);
    buf_init(&m->headers, SIZE_MAX);
    struct source_record *r = &m->record;
    read_key(m, member_text(message, "orderingKey"), from);
    r->origin.timestamp = read_time(member_text(message, "publishTime"));
    set_identity(m, member_text(message, "messageId"), from);
    if (from->is_live) {
        r->origin.topic = span_str(from->topic.text);
        r->origin.consumer = span_str(from->name.text);
    } else {
        r->origin.read_from = span_str(from->name.text);
        read_failure(m, message, project);
    }
    if (!read_content(m, message))
        keep_unreadable(m, message);
    r->value = m->value.n > 0 ? buf_span(&m->value) : span_str("");
}

void pulled_message_release(struct pulled_message *m) {
    buf_release(&m->value);
    buf_release(&m->headers);
}

/* -- writing --------------------------------------------------------------------------------- */

/* Pub/Sub reserves the prefix "goog", which its own clients use for tracing and delivery counts. */
static bool is_stale(struct span name) {
    return span_equal_str(name, SOURCE_REDRIVE_HEADER) ||
           span_equal_str(name, SUBSCRIPTION_ATTRIBUTE) ||
           glob_match(span_str("CloudPubSubDeadLetter*"), name) ||
           (name.n >= 4 && strncasecmp((const char *)name.p, "goog", 4) == 0);
}

/* An edit can add headers of other types, which are sent as JSON text. */
static void put_attribute(struct json_writer *w, const struct typed_header *h,
                          struct buf *scratch) {
    buf_clear(scratch);
    member_put_name(w, h->name);
    if (h->value.type == VALUE_STRING && span_is_utf8(h->value.bytes)) {
        json_put_string(w, h->value.bytes);
        return;
    }
    value_to_json(&h->value, scratch);
    json_put_string(w, buf_span(scratch));
}

static void put_attributes(struct json_writer *w, const struct source_delivery *d) {
    struct span headers = d->record.metadata.headers, failed_in = {0};
    bool *is_omitted = headers_find_omitted(headers);
    struct buf scratch;
    struct typed_header h;
    size_t count = 0;
    buf_init(&scratch, SIZE_MAX);
    json_begin(w, '{');
    for (size_t i = 0; typed_header_next(&headers, &h); i++) {
        if (span_equal_str(h.name, DEAD_LETTER "Subscription") && h.value.type == VALUE_STRING &&
            span_is_utf8(h.value.bytes))
            failed_in = h.value.bytes;
        if (is_omitted[i] || (!d->is_return && is_stale(h.name)))
            continue;
        put_attribute(w, &h, &scratch);
        count++;
    }
    if (!d->is_return && count++ < PUBSUB_ATTRIBUTES_MAX)
        member_put_text(w, SOURCE_REDRIVE_HEADER, d->mark);
    /* In another topic, filters that test the name would drop the message. */
    if (!d->is_return && count < PUBSUB_ATTRIBUTES_MAX && failed_in.n > 0 &&
        span_equal(d->topic, d->record.origin.topic))
        member_put_text(w, SUBSCRIPTION_ATTRIBUTE, failed_in);
    json_end(w, '}');
    buf_release(&scratch);
    free(is_omitted);
}

struct json *pubsub_delivery_attributes(const struct source_delivery *d) {
    struct buf text;
    struct json_writer w;
    struct json_error error;
    buf_init(&text, SIZE_MAX);
    json_writer_init(&w, &text);
    put_attributes(&w, d);
    struct json *attributes = json_parse_lossy(buf_span(&text), &error);
    buf_release(&text);
    return attributes;
}

void pubsub_delivery_write(const struct source_delivery *d, struct json_writer *w) {
    json_begin(w, '{');
    json_name(w, "data");
    json_put_base64(w, d->record.value);
    json_name(w, "attributes");
    put_attributes(w, d);
    if (d->record.key.n > 0)
        member_put_text(w, "orderingKey", d->record.key);
    json_end(w, '}');
}
