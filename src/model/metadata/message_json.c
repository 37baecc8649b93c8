#include "model/metadata/message_json.h"

#include "base/json_merge.h"
#include "base/limits.h"
#include "model/metadata/metadata_json.h"
#include "model/uid.h"

/* -- payload and headers --------------------------------------------------------------------- */

/* Numbers of headers grow when they are written out again (9e14), by less than a factor of five. */
enum { BYTES_FACTOR = 8 };

size_t content_bytes_max(size_t body_bytes_max) {
    return BYTES_FACTOR * body_bytes_max + 1024;
}

static void read_payload(struct content *c, const struct fields *f, bool accepts_document,
                         struct buf *bytes) {
    const struct json *text = json_get(f->object, "payload");
    const struct json *base64 = field_get(f, "payload_base64");
    c->is_payload_null = field_bool(f, "payload_null", false);
    if (c->is_payload_null && base64 == NULL && (text == NULL || json_is(text, JSON_NULL)))
        return;
    if (base64 != NULL && json_is(text, JSON_NULL))
        text = NULL; /* as a message object has it */
    if (text == NULL && base64 == NULL) {
        field_error_add(f->errors, f->prefix, "payload", "required", "is required");
        return;
    }
    if (text != NULL && base64 != NULL) {
        field_error_add(f->errors, f->prefix, "payload_base64", "conflict",
                        "must not be given together with payload");
        return;
    }
    if (accepts_document && (json_is(text, JSON_OBJECT) || json_is(text, JSON_ARRAY))) {
        const size_t at = bytes->n;
        json_dump_exact(text, bytes);
        c->payload_at = at + 1;
        c->payload.n = bytes->n - at;
        return;
    }
    if (text != NULL) {
        if (json_is(text, JSON_STRING))
            c->payload = json_string(text);
        else
            field_error_add(f->errors, f->prefix, "payload", "wrong_type", "must be a string%s",
                            json_count(text) > 0 ? ": serialize the JSON document first" : "");
        return;
    }
    struct span encoded = field_string(f, "payload_base64", SIZE_MAX);
    if (encoded.p == NULL)
        return;
    size_t at = bytes->n;
    if (base64_decode(encoded, bytes) != OK) {
        field_error_add(f->errors, f->prefix, "payload_base64", "bad_encoding",
                        "must be base64 (RFC 4648) with padding");
        return;
    }
    c->payload_at = at + 1;
    c->payload.n = bytes->n - at;
}

static void read_headers(struct content *c, const struct fields *f, size_t bytes_max,
                         struct buf *bytes) {
    const struct json *headers = field_get(f, "headers");
    if (headers == NULL)
        return;
    if (!json_is(headers, JSON_OBJECT)) {
        field_error_add(f->errors, f->prefix, "headers", "wrong_type", "must be an object");
        return;
    }
    if (json_count(headers) == 0)
        return;
    size_t at = bytes->n;
    json_dump_exact(headers, bytes);
    size_t n = bytes->n - at;
    if (n > bytes_max) {
        bytes->n = at;
        field_error_add(f->errors, f->prefix, "headers", "too_long",
                        "must be at most %zu bytes as JSON", bytes_max);
        return;
    }
    c->headers_at = at + 1;
    c->headers.n = n;
}

static void read_content(struct content *c, const struct fields *f, size_t headers_bytes_max,
                         bool accepts_document, struct buf *bytes) {
    *c = (struct content){0};
    buf_reserve(bytes, 1); /* places count from memory that is there, also when nothing is in it */
    read_payload(c, f, accepts_document, bytes);
    if (c->is_payload_null && c->payload.n > 0)
        field_error_add(f->errors, f->prefix, "payload_null", "conflict",
                        "requires an empty payload");
    read_headers(c, f, headers_bytes_max, bytes);
}

void content_read(struct content *c, const struct fields *f, size_t headers_bytes_max,
                  struct buf *bytes) {
    read_content(c, f, headers_bytes_max, false, bytes);
}

void content_place(struct content *c, const struct buf *bytes) {
    if (c->payload_at != 0)
        c->payload.p = bytes->p + c->payload_at - 1;
    if (c->headers_at != 0)
        c->headers.p = bytes->p + c->headers_at - 1;
    if (c->key_at != 0)
        c->key.p = bytes->p + c->key_at - 1;
    if (c->envelope_at != 0)
        c->envelope.p = bytes->p + c->envelope_at - 1;
}

bool content_is_too_large(const struct content *c, const char *prefix, size_t payload_bytes_max,
                          struct field_errors *errors) {
    if (c->payload.n <= payload_bytes_max)
        return false;
    errors->count = 0;
    field_error_add(errors, prefix, "payload", "too_long",
                    "must be at most %zu bytes (payload-max), but has %zu", payload_bytes_max,
                    c->payload.n);
    return true;
}

/* -- a new message --------------------------------------------------------------------------- */

static struct span read_idempotency_key(const struct fields *f, struct span header_key) {
    if (field_get(f, "idempotency_key") == NULL) {
        if (header_key.p != NULL && (header_key.n == 0 || header_key.n > LIMIT_IDEMPOTENCY_KEY))
            field_error_add(f->errors, "", "Idempotency-Key",
                            header_key.n == 0 ? "out_of_range" : "too_long",
                            "must be 1 to %d bytes", LIMIT_IDEMPOTENCY_KEY);
        return header_key;
    }
    struct span key = field_string(f, "idempotency_key", LIMIT_IDEMPOTENCY_KEY);
    if (key.p != NULL && key.n == 0)
        field_error_add(f->errors, f->prefix, "idempotency_key", "out_of_range",
                        "must be 1 to %d bytes", LIMIT_IDEMPOTENCY_KEY);
    return key;
}

/* Adds the member `uid` to the headers, which must be the last part of `bytes`. */
static void read_uid(struct content *c, const struct fields *f, struct buf *bytes) {
    const struct span uid = field_string(f, "uid", SIZE_MAX);
    if (uid.p == NULL)
        return;
    if (!uid_is_valid(uid)) {
        field_error_add(f->errors, f->prefix, "uid",
                        uid.n > LIMIT_UID ? "too_long" : "out_of_range",
                        "must be 1 to %d bytes, without NUL", LIMIT_UID);
        return;
    }
    if (json_get(field_get(f, "headers"), UID_HEADER) != NULL ||
        field_get(f, "header_list") != NULL) {
        field_error_add(f->errors, f->prefix, "uid", "conflict",
                        "is the header " UID_HEADER
                        ", and must not be given together with it or with header_list");
        return;
    }
    if (c->headers_at == 0) {
        c->headers_at = bytes->n + 1;
        buf_add_byte(bytes, '{');
    } else {
        json_reopen(bytes);
    }
    json_add_string(span_str(UID_HEADER), uid, bytes);
    buf_add_byte(bytes, '}');
    c->headers.n = bytes->n - (c->headers_at - 1);
    if (c->headers.n > LIMIT_HEADERS)
        field_error_add(f->errors, f->prefix, "headers", "too_long",
                        "must be at most %d bytes as JSON, with the uid", LIMIT_HEADERS);
}

void message_json_read(struct message_new *m, struct content *c, const struct fields *f,
                       struct message_json_options options, struct buf *bytes) {
    static const char *const names[] = {"routing_key", "payload",         "payload_base64",
                                        "max_retries", "priority",        "delay_seconds",
                                        "ttl_seconds", "key_base64",      "header_list",
                                        "properties",  "payload_null",    "key",
                                        "headers",     "idempotency_key", "uid",
                                        NULL};
    *m = (struct message_new){0};

    read_content(c, f, LIMIT_HEADERS, options.accepts_document, bytes);
    read_uid(c, f, bytes);
    m->max_retries = (uint8_t)field_int(f, "max_retries", 1, LIMIT_RETRIES, 0);
    m->priority = (uint8_t)field_int(f, "priority", 0, PRIORITY_MAX, 0);
    m->delay_ms = field_seconds(f, "delay_seconds", 0, LIMIT_DELAY_SECONDS);
    m->ttl_ms = field_seconds(f, "ttl_seconds", 1, LIMIT_DELAY_SECONDS);
    metadata_read(c, f, m->priority, bytes);
    m->idempotency_key = read_idempotency_key(f, options.header_key);
    m->routing_key = field_string(f, "routing_key", LIMIT_KEY);
    if (m->routing_key.n > 0 && !options.is_for_topic)
        field_error_add(f->errors, f->prefix, "routing_key", "not_allowed",
                        "applies only to topics");
    fields_known(f, names);
}

void message_json_place(struct message_new *m, struct content *c, const struct buf *bytes) {
    content_place(c, bytes);
    m->payload = c->payload;
    m->headers = c->headers;
    m->key = c->key;
    m->envelope = c->envelope;
}
