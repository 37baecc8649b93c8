/* Whatever cannot be evaluated here, such as a filter with parameters, is taken to match. */
#include "sources/servicebus/rules.h"

#include "base/clock.h"
#include "model/predicate/sql.h"
#include "wire/amqp1/native.h"
#include "wire/amqp1/writer.h"

#define SQL_FILTER UINT64_C(0x1370000006)
#define FALSE_FILTER UINT64_C(0x1370000008)
#define CORRELATION_FILTER UINT64_C(0x1370000009)

enum { RULES_MAX = 100 };

static struct value text_value(const struct amqp1_value *v) {
    return (struct value){.type = amqp1_is_text(v) ? VALUE_STRING : VALUE_NULL,
                          .bytes = amqp1_text(v)};
}

static struct message_fields fields_of(const struct amqp1_message *m,
                                       const struct message_new *model, struct buf *operands) {
    static const enum amqp1_property places[FIELD_TEXT_COUNT] = {
        AMQP1_CORRELATION_ID,    AMQP1_MESSAGE_ID,  AMQP1_TO,
        AMQP1_REPLY_TO,          AMQP1_SUBJECT,     AMQP1_GROUP_ID,
        AMQP1_REPLY_TO_GROUP_ID, AMQP1_CONTENT_TYPE};
    const struct amqp1_value partition_key = amqp1_map_get(&m->annotations, "x-opt-partition-key");
    struct message_fields result = {
        .headers = metadata_unpack(model->envelope).headers,
        .fields = {[FIELD_TIME_TO_LIVE] = {.type = model->ttl_ms > 0 ? VALUE_INT64 : VALUE_NULL,
                                           .integer = model->ttl_ms},
                   [FIELD_ENQUEUED_TIME] = {.type = VALUE_TIMESTAMP, .integer = clock_now_ms()},
                   [FIELD_SIZE] = {.type = VALUE_INT64, .integer = (int64_t)model->payload.n},
                   [FIELD_DELIVERY_COUNT] = {.type = VALUE_INT64},
                   [FIELD_PARTITION_KEY] = text_value(&partition_key)}};
    struct envelope envelope;
    buf_clear(operands);
    if (envelope_unpack(model->envelope, &envelope) == OK)
        native_headers_to_operands(result.headers, envelope.native, operands);
    result.operands = buf_span(operands);
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++) {
        const struct amqp1_value field = amqp1_list_field(&m->properties, places[i]);
        result.fields[i] = text_value(&field);
    }
    return result;
}

static bool differs(const struct amqp1_value *wanted, const struct value *actual) {
    int64_t number;
    if (amqp1_is_text(wanted) && actual->type == VALUE_STRING)
        return !span_equal(wanted->bytes, actual->bytes);
    return (actual->type == VALUE_INT32 || actual->type == VALUE_INT64) &&
           amqp1_integer(wanted, &number) && number != actual->integer;
}

static bool may_match_correlation(const struct amqp1_value *filter,
                                  const struct message_fields *m) {
    struct amqp1_value parts[FIELD_TEXT_COUNT + 1];
    amqp1_list_fields(filter, parts, FIELD_TEXT_COUNT + 1);
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++)
        if (amqp1_text(&parts[i]).n > 0 &&
            (m->fields[i].type == VALUE_NULL || differs(&parts[i], &m->fields[i])))
            return false;
    struct amqp1_items entries = amqp1_items_of(&parts[FIELD_TEXT_COUNT]);
    struct typed_header h;
    for (struct amqp1_value key, value; amqp1_next_entry(&entries, &key, &value);)
        if (value.type != AMQP1_NULL &&
            (!message_header_find(m->headers, amqp1_text(&key), &h) || differs(&value, &h.value)))
            return false;
    return true;
}

static bool may_match_sql(const struct amqp1_value *filter, const struct message_fields *m) {
    const struct amqp1_value text = amqp1_list_field(filter, 0);
    struct predicate_error syntax;
    struct predicate *p = amqp1_is_text(&text) ? sql_filter_parse(text.bytes, NULL, &syntax) : NULL;
    const char *error = NULL;
    uint64_t steps = 0;
    bool may_match = p == NULL ||
                     predicate_test(p, &(struct predicate_input){.message = m}, &steps, &error) ||
                     error != NULL;
    predicate_free(p);
    return may_match;
}

bool bus_rules_may_match(const struct amqp1_value *rules, struct bus_converter *c,
                         struct span encoded) {
    struct amqp1_message m;
    struct message_new model;
    struct span id;
    if (rules->count >= RULES_MAX || !amqp1_message_read(encoded, &m) ||
        amqp1_to_model(&c->amqp, &m, &model, &id) != NULL)
        return true;
    const struct message_fields fields = fields_of(&m, &model, &c->amqp.value);
    struct amqp1_items items = amqp1_items_of(rules);
    for (struct amqp1_value item; amqp1_next(&items, &item);) {
        const struct amqp1_value described = amqp1_map_get(&item, "rule-description"),
                                 rule = amqp1_unwrap(&described), kind = amqp1_list_field(&rule, 0),
                                 filter = amqp1_unwrap(&kind);
        if (kind.number == SQL_FILTER           ? may_match_sql(&filter, &fields)
            : kind.number == CORRELATION_FILTER ? may_match_correlation(&filter, &fields)
                                                : kind.number != FALSE_FILTER)
            return true;
    }
    return false;
}

bool bus_rules_test(struct bus_writer *w, const char *path, const struct source_destination *d,
                    bool *ret_drops_letters) {
    struct buf bytes = {.max = SIZE_MAX};
    size_t mark = amqp1_begin_map(&bytes);
    amqp1_put_string(&bytes, span_str("skip"));
    amqp1_put_int(&bytes, 0);
    amqp1_put_string(&bytes, span_str("top"));
    amqp1_put_int(&bytes, RULES_MAX);
    amqp1_end(&bytes, mark);
    struct bus_reply reply = {0};
    bool ok = bus_request(w->client, &w->node, path, "com.microsoft:enumerate-rules",
                          buf_span(&bytes), &reply);
    const struct amqp1_value rules = amqp1_map_get(&reply.body, "rules");
    *ret_drops_letters = false;
    for (size_t i = 0; reply.is_success && i < d->example_count; i++) {
        const struct source_delivery delivery = {
            .record = d->examples[i], .topic = d->topic, .mark = span_str("0")};
        struct amqp1_message m;
        buf_clear(&bytes);
        *ret_drops_letters |=
            bus_letter_read(&w->converter, &delivery.record, &m) &&
            bus_delivery_write(&m, &delivery, bus_keeps_message_id(w->context->config), BUS_ADD_ALL,
                               &bytes) &&
            !bus_rules_may_match(&rules, &w->converter, buf_span(&bytes));
    }
    buf_release(&bytes);
    return ok;
}
