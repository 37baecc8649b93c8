#include "engine/inspect/routing/rule_message.h"

#include "base/limits.h"
#include "base/mem.h"
#include "model/metadata/header_table.h"
#include "model/metadata/properties.h"
#include "wire/amqp1/native.h"

#include <stdlib.h>

enum { DELIVERY_MODE_PERSISTENT = 2 };

/* Where each text is stored. The session id is the message's key. */
static const struct {
    enum amqp1_property native;
    unsigned flag; /* enum property, or 0 */
    size_t offset; /* in struct properties */
} places[FIELD_TEXT_COUNT] = {
    [FIELD_CORRELATION_ID] = {AMQP1_CORRELATION_ID, PROPERTY_CORRELATION_ID,
                              offsetof(struct properties, correlation_id)},
    [FIELD_MESSAGE_ID] = {AMQP1_MESSAGE_ID, PROPERTY_MESSAGE_ID,
                          offsetof(struct properties, message_id)},
    [FIELD_TO] = {AMQP1_TO, 0, 0},
    [FIELD_REPLY_TO] = {AMQP1_REPLY_TO, PROPERTY_REPLY_TO, offsetof(struct properties, reply_to)},
    [FIELD_LABEL] = {AMQP1_SUBJECT, PROPERTY_TYPE, offsetof(struct properties, type)},
    [FIELD_SESSION_ID] = {AMQP1_GROUP_ID, 0, 0},
    [FIELD_REPLY_TO_SESSION_ID] = {AMQP1_REPLY_TO_GROUP_ID, 0, 0},
    [FIELD_CONTENT_TYPE] = {AMQP1_CONTENT_TYPE, PROPERTY_CONTENT_TYPE,
                            offsetof(struct properties, content_type)},
};

static struct span *property_of(struct properties *p, size_t field) {
    return (struct span *)(void *)((char *)p + places[field].offset);
}

static struct properties properties_of(const struct envelope *v) {
    struct properties p;
    if (v->properties.n > 0 && properties_read(v->properties, &p))
        return p;
    return (struct properties){.has = PROPERTY_DELIVERY_MODE,
                               .delivery_mode = DELIVERY_MODE_PERSISTENT};
}

/* -- reading ----------------------------------------------------------------------------------- */

static struct value text_value(struct span text) {
    return (struct value){.type = text.p != NULL ? VALUE_STRING : VALUE_NULL, .bytes = text};
}

static struct value number_value(enum value_type type, int64_t n, bool is_set) {
    return (struct value){.type = is_set ? type : VALUE_NULL, .integer = is_set ? n : 0};
}

static void read_headers(const struct message_new *m, const struct properties *p,
                         struct span native, struct buf *memory, struct message_fields *ret) {
    bool has_list = p->has & PROPERTY_HEADERS || m->headers.n == 0;
    buf_clear(memory);
    struct span list = has_list ? p->headers : header_list_from_json(m->headers, memory);
    struct buf operands = {.max = SIZE_MAX};
    native_headers_to_operands(list, native, &operands);
    message_add_sqs_numbers(list, &operands);
    size_t operands_at = memory->n;
    buf_add_span(memory, buf_span(&operands));
    ret->headers = has_list ? list : span_of(memory->p, operands_at);
    if (operands.n > 0)
        ret->operands = span_of(memory->p + operands_at, operands.n);
    buf_release(&operands);
}

void rule_message_read(const struct message_new *m, const struct envelope *v, int64_t now,
                       struct buf *memory, struct message_fields *ret) {
    struct properties p = properties_of(v);
    const struct amqp1_message native = amqp1_native_read(v->native);
    struct amqp1_value sent[AMQP1_PROPERTY_FIELDS];
    amqp1_list_fields(&native.properties, sent, AMQP1_PROPERTY_FIELDS);
    *ret = (struct message_fields){.seed = (uint64_t)now};
    read_headers(m, &p, v->native, memory, ret);
    struct value *fields = ret->fields;
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++)
        fields[i] = text_value(p.has & places[i].flag ? *property_of(&p, i)
                                                      : amqp1_text(&sent[places[i].native]));
    if (m->key.n > 0)
        fields[FIELD_SESSION_ID] = text_value(m->key);
    const struct amqp1_value partition = amqp1_map_get(&native.annotations, "x-opt-partition-key");
    fields[FIELD_PARTITION_KEY] = text_value(amqp1_text(&partition));
    fields[FIELD_TIME_TO_LIVE] = number_value(VALUE_INT64, m->ttl_ms, m->ttl_ms > 0);
    fields[FIELD_ENQUEUED_TIME] = number_value(VALUE_TIMESTAMP, now, true);
    fields[FIELD_SCHEDULED_TIME] =
        number_value(VALUE_TIMESTAMP, now + m->delay_ms, m->delay_ms > 0);
    fields[FIELD_SIZE] = number_value(VALUE_INT64, (int64_t)m->payload.n, true);
    fields[FIELD_DELIVERY_COUNT] = number_value(VALUE_INT64, 0, true);
}

/* -- changing ---------------------------------------------------------------------------------- */

/* Appends the envelope with the changed fields, and then its JSON headers. Returns where those start, or 0 if the
 * envelope is too large. */
static size_t pack(const struct envelope *original, const struct message_fields *before,
                   const struct message_fields *after, struct buf *out) {
    struct buf list = {.max = SIZE_MAX}, native = list;
    native_change_headers(
        original->native,
        &(struct native_header_change){.before = before->headers, .after = after->headers}, &list,
        &native);
    struct properties p = properties_of(original);
    p.has |= PROPERTY_HEADERS;
    p.headers = buf_span(&list);
    const struct span *changes[AMQP1_PROPERTY_FIELDS] = {0};
    static const struct span cleared;
    bool changes_native = false;
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++) {
        const struct value *v = &after->fields[i];
        if (v->type == before->fields[i].type && span_equal(v->bytes, before->fields[i].bytes))
            continue;
        changes[places[i].native] = v->type == VALUE_STRING ? &v->bytes : &cleared;
        changes_native |= original->native.n > 0 || i == FIELD_TO || i == FIELD_REPLY_TO_SESSION_ID;
        p.has = v->type == VALUE_STRING ? p.has | places[i].flag : p.has & ~places[i].flag;
        if (places[i].flag != 0)
            *property_of(&p, i) = v->bytes;
    }
    struct buf parts;
    buf_init(&parts, SIZE_MAX);
    properties_write(&p, &parts);
    size_t native_at = parts.n;
    if (changes_native)
        amqp1_native_change(buf_span(&native), changes, &parts);
    else
        buf_add_span(&parts, buf_span(&native));
    struct envelope v = *original;
    v.properties = span_of(parts.p, native_at);
    v.native = span_of(parts.p + native_at, parts.n - native_at);
    size_t headers_at = 0;
    if (parts.n <= LIMIT_PROPERTIES) {
        envelope_pack(out, &v);
        headers_at = out->n;
        native_headers_to_json(p.headers, v.native, out);
    }
    buf_release(&parts);
    buf_release(&native);
    buf_release(&list);
    return headers_at;
}

/* NULL if it is too large. */
static struct changed_message *build(const struct message_new *m, const struct envelope *v,
                                     const struct message_fields *before,
                                     const struct message_fields *after) {
    struct buf texts;
    buf_init(&texts, SIZE_MAX);
    size_t headers_at = pack(v, before, after, &texts);
    if (headers_at == 0)
        return NULL;
    size_t key_at = texts.n;
    buf_add_span(&texts, after->fields[FIELD_SESSION_ID].bytes);
    struct changed_message *c = mem_alloc(sizeof *c);
    c->memory = (char *)texts.p;
    c->message = *m;
    c->message.envelope = span_of(texts.p, headers_at);
    c->message.headers = span_of(texts.p + headers_at, key_at - headers_at);
    c->message.key = span_of(texts.p + key_at, texts.n - key_at);
    const struct value *ttl = &after->fields[FIELD_TIME_TO_LIVE];
    if (ttl->type != VALUE_NULL || m->ttl_ms > 0)
        c->message.ttl_ms = ttl->type != VALUE_NULL ? ttl->integer : -1;
    return c;
}

struct changed_message *rule_message_change(const struct compiled_rule *rule,
                                            const struct message_new *m, const struct envelope *v,
                                            const struct message_fields *fields, uint64_t *steps,
                                            const char **ret_error) {
    struct message_fields after = *fields;
    struct evaluation ev = {0};
    sql_action_run(rule->action, rule->name, &after, &ev);
    struct changed_message *c = ev.error == NULL ? build(m, v, fields, &after) : NULL;
    if (c == NULL)
        *ret_error = ev.error != NULL ? ev.error : "the properties would exceed 128 KiB";
    *steps += ev.steps;
    evaluation_release(&ev);
    return c;
}

void changed_message_free(struct changed_message *c) {
    if (c != NULL)
        free(c->memory);
    free(c);
}
