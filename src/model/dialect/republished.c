#include "model/dialect/republished.h"

#include "base/json_edit.h"
#include "base/json_member.h"
#include "base/limits.h"
#include "model/dialect/frameworks.h"
#include "model/dialect/mapping.h"
#include "model/dialect/table.h"
#include "model/dialect/text.h"
#include "model/metadata/header_table.h"
#include "model/metadata/metadata.h"
#include "model/rabbitmq/exchange.h"
#include "model/stacktrace/trace.h"

#include <string.h>

/* A redrive replaces the mark of an earlier one. */
static const struct dialect_mapping mapping = {
    .reset = {.p = (const uint8_t *)REDRIVE_MARK_HEADER, .n = sizeof REDRIVE_MARK_HEADER - 1}};

static const struct dialect_mapping *read_mapping(struct republished *r,
                                                  const struct json *error_mapping) {
    if (error_mapping == NULL)
        return &mapping;
    r->mapping = dialect_mapping_read(error_mapping);
    buf_init(&r->reset, SIZE_MAX);
    buf_add_str(&r->reset, REDRIVE_MARK_HEADER ",");
    buf_add_span(&r->reset, r->mapping.reset);
    r->mapping.reset = buf_span(&r->reset);
    return &r->mapping;
}

static void read_declared_queue(struct republished *r, const struct json *error_mapping,
                                const struct dialect_failure *f) {
    r->is_queue_mapped = dialect_mapped_value(&r->view, DIALECT_TOPIC).type != VALUE_NULL;
    const struct span listed = queue_table_find(json_get(error_mapping, "queues"), f);
    if (listed.n == 0)
        return;
    r->queue = listed;
    r->is_queue_listed = true;
    r->is_queue_inferred = false;
}

void republished_init(struct republished *r, struct span error_queue,
                      const struct json *error_mapping, const struct message_new *m) {
    *r = (struct republished){
        .message = *m, .origin = SOURCE_ORIGIN_UNKNOWN, .header_list = {.max = SIZE_MAX}};
    r->origin.read_from = error_queue;
    struct span headers = metadata_unpack(m->envelope).headers;
    if (headers.p == NULL && m->headers.n > 0)
        headers = header_list_from_json(m->headers, &r->header_list);
    const struct dialect_letter letter = {.broker = DIALECT_RABBITMQ,
                                          .mapping = read_mapping(r, error_mapping),
                                          .headers = headers,
                                          .key = m->key,
                                          .value = m->payload,
                                          .origin = &r->origin};
    dialect_view_init(&r->view, &letter);
    const struct dialect_failure f = dialect_read(&r->view);
    r->is_failure = f.is_republished || !f.is_error_weak;
    r->has_mapping = json_count(error_mapping) > 0;
    r->is_symfony = r->view.dialect != NULL && r->view.dialect->read == symfony_read;
    r->error_class = f.texts[DIALECT_ERROR_CLASS];
    r->error = f.texts[DIALECT_ERROR];
    r->detail = f.texts[DIALECT_TRACE];
    if (!r->is_failure && !r->has_mapping)
        return;
    r->names_origin = f.is_republished;
    r->queue = f.texts[DIALECT_TOPIC];
    r->is_queue_inferred = f.is_topic_inferred;
    r->handler = f.texts[f.texts[DIALECT_CONSUMER].n > 0 ? DIALECT_CONSUMER : DIALECT_HANDLER];
    if (error_mapping != NULL)
        read_declared_queue(r, error_mapping, &f);
    if (f.texts[DIALECT_ROUTING_KEY].n <= ENVELOPE_TEXT) {
        r->exchange = f.texts[DIALECT_EXCHANGE];
        r->routing_key = f.texts[DIALECT_ROUTING_KEY];
    }
    r->mark = redrive_mark_parse(dialect_text(&r->view, REDRIVE_MARK_HEADER));
}

uint64_t republished_digest(const struct message_new *m) {
    const struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    const struct dialect_letter letter = {.broker = DIALECT_RABBITMQ,
                                          .mapping = &mapping,
                                          .key = m->key,
                                          .value = m->payload,
                                          .origin = &origin};
    return dialect_digest(&letter);
}

void republished_release(struct republished *r) {
    dialect_view_release(&r->view);
    buf_release(&r->header_list);
    buf_release(&r->reset);
    json_free(r->parsed_headers);
}

/* False if the entry names no queue, or has a text that no envelope can hold. */
static bool read_death(const struct json *entry, struct death *ret) {
    const struct json *keys = json_get(entry, "routing-keys");
    const struct json *key =
        json_is(keys, JSON_ARRAY) && json_count(keys) > 0 ? json_at(keys, 0) : NULL;
    const bool has_expired = span_equal_str(member_text(entry, "reason"), "expired");
    *ret = (struct death){.queue = member_text(entry, "queue"),
                          .reason = has_expired ? REASON_EXPIRED : REASON_REJECTED,
                          .count = 1,
                          .exchange = member_text(entry, "exchange"),
                          .key_count = 1};
    ret->keys[0] = json_is(key, JSON_STRING) ? json_string(key) : ret->queue;
    return ret->queue.n > 0 && ret->queue.n <= ENVELOPE_TEXT && ret->exchange.n <= ENVELOPE_TEXT &&
           ret->keys[0].n <= ENVELOPE_TEXT;
}

void republished_read_deaths(struct republished *r, struct envelope *ret) {
    if (envelope_unpack(r->message.envelope, ret) != OK)
        envelope_init(ret);
    if (ret->death_count > 0 || !text_contains(r->message.headers, "\"x-death\""))
        return;
    if (r->parsed_headers == NULL)
        r->parsed_headers = json_parse_stored(r->message.headers);
    const struct json *entries = json_get(r->parsed_headers, "x-death");
    const size_t count = json_is(entries, JSON_ARRAY) ? json_count(entries) : 0;
    for (size_t i = 0; i < count && ret->death_count < ENVELOPE_DEATHS; i++)
        if (read_death(json_at(entries, i), &ret->deaths[ret->death_count]))
            ret->death_count++;
}

static size_t smaller(size_t a, size_t b) {
    return a < b ? a : b;
}

static struct span valid_text(struct republished *r, struct span text, size_t bytes_max) {
    struct buf valid = {.max = SIZE_MAX};
    source_text_add(text, bytes_max, &valid);
    return dialect_take(&r->view, &valid);
}

void republished_fit_error(struct republished *r, size_t bytes_max) {
    r->error_class = valid_text(r, r->error_class, smaller(bytes_max, LIMIT_ERROR_CLASS));
    bytes_max -= r->error_class.n;
    r->error = valid_text(r, r->error, smaller(bytes_max, LIMIT_ERROR));
    bytes_max = smaller(bytes_max - r->error.n, LIMIT_DETAIL);
    struct buf shortened = {.max = LIMIT_DETAIL};
    r->detail = valid_text(r, trace_fit(r->detail, LIMIT_DETAIL, &shortened), bytes_max);
    buf_release(&shortened);
}

/* The JSON view of a header list is lossy, so a header that the dialect has not changed is copied from the stored JSON. */
static bool is_changed(const struct republished *r, struct span name, const struct json *stored,
                       const struct json *prepared) {
    if (stored == NULL || (json_is(stored, JSON_STRING) && json_is(prepared, JSON_STRING)))
        return true;
    if (json_is(stored, JSON_OBJECT))
        return !argument_is_same(stored, prepared);
    return r->view.dialect != NULL && dialect_names_match(r->view.dialect->counter, name);
}

/* Appends each member with a comma. The prepared headers have the order of the stored ones. */
static void add_members(const struct republished *r, struct span list, struct buf *out) {
    struct buf text = {.max = SIZE_MAX};
    headers_to_json(list, NULL, &text);
    struct json *prepared = json_parse_stored(buf_span(&text));
    struct json *stored = json_parse_stored(r->message.headers);
    for (size_t i = 0, at = 0; i < json_count(prepared); i++) {
        const struct span name = json_name_at(prepared, i);
        while (at < json_count(stored) && !span_equal(json_name_at(stored, at), name))
            at++;
        const struct json *old = at < json_count(stored) ? json_member_at(stored, at) : NULL;
        const struct json *new = json_member_at(prepared, i);
        struct json_writer w;
        json_writer_init(&w, out);
        json_put_string(&w, name);
        buf_add_byte(out, ':');
        json_dump_exact(is_changed(r, name, old, new) ? new : old, out);
        buf_add_byte(out, ',');
    }
    json_free(stored);
    json_free(prepared);
    buf_release(&text);
}

struct dialect_message republished_restore(struct republished *r, struct redrive_mark mark) {
    struct dialect_message m = dialect_prepare(&r->view);
    struct buf headers = {.max = SIZE_MAX};
    buf_add_byte(&headers, '{');
    add_members(r, m.headers, &headers);
    buf_add_str(&headers, "\"" REDRIVE_MARK_HEADER "\":\"");
    redrive_mark_write(mark, &headers);
    buf_add_str(&headers, "\"}");
    m.headers = dialect_take(&r->view, &headers);
    return m;
}
