#include "api/messages/bodies.h"

#include "api/messages/metadata_json.h"
#include "api/parameters.h"
#include "service/receipt.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum { PREFIX_SIZE = 32 };

/* True when v is an object, or nothing where nothing will do. */
static bool check_object(const struct json *v, bool may_be_absent, const char *field,
                         struct field_errors *errors) {
    if (v == NULL ? may_be_absent : json_is(v, JSON_OBJECT))
        return true;
    field_error_add(errors, "", field, "wrong_type", "must be an object");
    return false;
}

/* -- payload and headers --------------------------------------------------------------------- */

/* Numbers of headers grow when they are written out again (9e14), by less than a factor of five. */
enum { BYTES_FACTOR = 8 };

size_t content_bytes_max(size_t body_bytes_max) {
    return BYTES_FACTOR * body_bytes_max + 1024;
}

static void read_payload(struct content *c, const struct fields *f, struct buf *bytes) {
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

void content_read(struct content *c, const struct fields *f, size_t headers_bytes_max,
                  struct buf *bytes) {
    *c = (struct content){0};
    buf_reserve(bytes, 1); /* places count from memory that is there, also when nothing is in it */
    read_payload(c, f, bytes);
    if (c->is_payload_null && c->payload.n > 0)
        field_error_add(f->errors, f->prefix, "payload_null", "conflict",
                        "requires an empty payload");
    read_headers(c, f, headers_bytes_max, bytes);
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

/* -- enqueue --------------------------------------------------------------------------------- */

void enqueue_body_init(struct enqueue_body *b, size_t body_bytes_max) {
    buf_init(&b->bytes, content_bytes_max(body_bytes_max));
}

void enqueue_body_release(struct enqueue_body *b) {
    buf_release(&b->bytes);
}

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

/* Milliseconds of a field in seconds; -1 when it is not given. */
static int64_t read_seconds(const struct fields *f, const char *name, int64_t low, int64_t high) {
    int64_t seconds = field_int(f, name, low, high, -1);
    return seconds < 0 ? -1 : seconds * 1000;
}

static void read_item(struct enqueue_body *b, size_t i, const struct fields *f,
                      struct span header_key) {
    static const char *const names[] = {
        "routing_key",   "payload",     "payload_base64", "max_retries",     "priority",
        "delay_seconds", "ttl_seconds", "key_base64",     "header_list",     "properties",
        "payload_null",  "key",         "headers",        "idempotency_key", NULL};
    struct message_new *m = &b->items[i];
    *m = (struct message_new){0};

    content_read(&b->contents[i], f, LIMIT_HEADERS, &b->bytes);
    m->max_retries = (uint8_t)field_int(f, "max_retries", 1, LIMIT_RETRIES, 0);
    m->priority = (uint8_t)field_int(f, "priority", 0, PRIORITY_MAX, 0);
    m->delay_ms = read_seconds(f, "delay_seconds", 0, LIMIT_DELAY_SECONDS);
    m->ttl_ms = read_seconds(f, "ttl_seconds", 1, LIMIT_DELAY_SECONDS);
    metadata_read(&b->contents[i], f, m->priority, &b->bytes);
    m->idempotency_key = read_idempotency_key(f, header_key);
    m->routing_key = field_string(f, "routing_key", LIMIT_KEY);
    if (m->routing_key.n > 0 && !b->is_for_topic)
        field_error_add(f->errors, f->prefix, "routing_key", "not_allowed",
                        "applies only to topics");
    fields_known(f, names);
}

/* `bytes` moved while it grew: the spans into it are set when it is complete. */
static void set_places(struct enqueue_body *b) {
    for (size_t i = 0; i < b->count; i++) {
        content_place(&b->contents[i], &b->bytes);
        b->items[i].payload = b->contents[i].payload;
        b->items[i].headers = b->contents[i].headers;
        b->items[i].key = b->contents[i].key;
        b->items[i].envelope = b->contents[i].envelope;
    }
}

static enum body_verdict read_batch(struct enqueue_body *b, const struct json *v,
                                    const struct enqueue_limits *limits,
                                    struct field_errors *errors) {
    b->is_batch = true;
    b->count = json_count(v);
    if (b->count < 1 || b->count > LIMIT_BATCH) {
        field_error_add(errors, "", "body", "out_of_range", "must contain 1 to %d messages",
                        LIMIT_BATCH);
        return BODY_INVALID;
    }
    if (limits->header_key.p != NULL)
        field_error_add(errors, "", "Idempotency-Key", "not_allowed",
                        "is not allowed for batches: give each item its idempotency_key");

    for (size_t i = 0; i < b->count; i++) {
        char prefix[PREFIX_SIZE];
        snprintf(prefix, sizeof prefix, "[%zu].", i);
        const struct json *item = json_at(v, i);
        if (!json_is(item, JSON_OBJECT)) {
            prefix[strlen(prefix) - 1] = '\0';
            field_error_add(errors, "", prefix, "wrong_type", "must be an object");
            continue;
        }
        struct fields f = {.object = item, .prefix = prefix, .errors = errors, .is_lenient = true};
        read_item(b, i, &f, span_of(NULL, 0));
        if (content_is_too_large(&b->contents[i], prefix, limits->payload_bytes_max, errors))
            return BODY_TOO_LARGE;
    }
    return errors->count == 0 ? BODY_GOOD : BODY_INVALID;
}

enum body_verdict enqueue_body_read(struct enqueue_body *b, const struct json *v,
                                    const struct enqueue_limits *limits,
                                    struct field_errors *errors) {
    buf_clear(&b->bytes);
    b->is_for_topic = limits->is_for_topic;
    b->count = 0;
    enum body_verdict verdict;
    if (json_is(v, JSON_ARRAY)) {
        verdict = read_batch(b, v, limits, errors);
    } else {
        b->is_batch = false;
        if (!json_is(v, JSON_OBJECT)) {
            field_error_add(errors, "", "body", "wrong_type",
                            "must be an object, or an array of objects");
            return BODY_INVALID;
        }
        b->count = 1;
        struct fields f = {.object = v, .prefix = "", .errors = errors, .is_lenient = true};
        read_item(b, 0, &f, limits->header_key);
        if (content_is_too_large(&b->contents[0], "", limits->payload_bytes_max, errors))
            return BODY_TOO_LARGE;
        verdict = errors->count == 0 ? BODY_GOOD : BODY_INVALID;
    }
    if (verdict == BODY_GOOD)
        set_places(b);
    return verdict;
}

/* -- claim ----------------------------------------------------------------------------------- */

void claim_body_read(struct claim_body *b, const struct json *v, const char *prefix,
                     struct field_errors *errors) {
    static const char *const names[] = {"lease_seconds", "count",          "wait_seconds",
                                        "worker",        "worker_version", NULL};
    const struct fields f = {.object = v, .prefix = prefix, .errors = errors, .is_lenient = true};
    *b = (struct claim_body){
        .claim =
            {
                .count = (size_t)field_int(&f, "count", 1, LIMIT_BATCH, 1),
                .lease_ms = 1000 * field_int(&f, "lease_seconds", 1, LIMIT_LEASE_SECONDS, 0),
                .bytes_max = LIMIT_REPLY,
                .worker = field_string(&f, "worker", LIMIT_WORKER),
                .worker_version = field_string(&f, "worker_version", LIMIT_WORKER),
            },
        .has_count = field_get(&f, "count") != NULL,
        .wait_ms = 1000 * field_int(&f, "wait_seconds", 0, LIMIT_WAIT_SECONDS, 0),
    };
    fields_known(&f, names);
    if (*prefix == '\0')
        check_object(v, true, "body", errors);
}

/* -- settle ---------------------------------------------------------------------------------- */

/* What each action takes; the first two are for the items of a batch alone. */
static const char *const *names_of(enum settle_action action, bool is_item) {
    static const char *const succeed[] = {"id", "action", "lease", NULL};
    static const char *const fail[] = {"id",          "action",      "lease",
                                       "error",       "error_class", "detail",
                                       "fingerprint", "permanent",   "retry_after_seconds",
                                       NULL};
    static const char *const release[] = {"id", "action", "lease", "delay_seconds", NULL};
    static const char *const extend[] = {"id",       "action", "lease", "lease_seconds",
                                         "stopping", NULL};
    size_t skipped = is_item ? 0 : 2;
    switch (action) {
    case SETTLE_SUCCEED:
        return succeed + skipped;
    case SETTLE_FAIL:
        return fail + skipped;
    case SETTLE_RELEASE:
        return release + skipped;
    case SETTLE_EXTEND:
        return extend + skipped;
    case SETTLE_RETURN:
    case SETTLE_DEFER:
    case SETTLE_REJECT:
        break; /* not over HTTP */
    }
    assert(false && "not an action");
    return succeed;
}

static struct settle read_settle(const struct fields *f, enum settle_action action, uint64_t id,
                                 bool is_item) {
    struct settle s = {.action = action, .id = id, .delay_ms = -1};
    struct span lease = field_string(f, "lease", SIZE_MAX);
    s.has_token = lease.p != NULL;
    if (s.has_token)
        s.lease = receipt_read(lease, id, &s.generation);

    switch (action) {
    case SETTLE_SUCCEED:
        break;
    case SETTLE_FAIL:
        s.error = field_string(f, "error", SIZE_MAX);
        s.error_class = field_string(f, "error_class", SIZE_MAX);
        s.detail = field_string(f, "detail", SIZE_MAX);
        s.fingerprint = field_string(f, "fingerprint", SIZE_MAX);
        s.permanent = field_bool(f, "permanent", false);
        s.delay_ms = read_seconds(f, "retry_after_seconds", 0, LIMIT_DELAY_SECONDS);
        break;
    case SETTLE_RELEASE:
        s.delay_ms = read_seconds(f, "delay_seconds", 0, LIMIT_DELAY_SECONDS);
        break;
    case SETTLE_EXTEND:
        s.lease_ms = 1000 * field_int(f, "lease_seconds", 1, LIMIT_LEASE_SECONDS, 0);
        s.is_stopping = field_bool(f, "stopping", false);
        break;
    case SETTLE_RETURN:
    case SETTLE_DEFER:
    case SETTLE_REJECT:
        break; /* not over HTTP */
    }
    fields_known(f, names_of(action, is_item));
    return s;
}

void settle_verb_read(struct settle *s, enum settle_action action, uint64_t id,
                      const struct json *v, struct field_errors *errors) {
    const struct fields f = {.object = v, .prefix = "", .errors = errors, .is_lenient = true};
    *s = read_settle(&f, action, id, false);
    check_object(v, true, "body", errors);
}

static void read_settle_item(struct settle *s, size_t i, const struct json *v,
                             struct field_errors *errors) {
    static const char *const actions[] = {
        [SETTLE_SUCCEED] = "succeed",
        [SETTLE_FAIL] = "fail",
        [SETTLE_RELEASE] = "release",
        [SETTLE_EXTEND] = "extend",
        NULL,
    };
    char prefix[PREFIX_SIZE];
    snprintf(prefix, sizeof prefix, "items[%zu].", i);
    if (!json_is(v, JSON_OBJECT)) {
        prefix[strlen(prefix) - 1] = '\0';
        field_error_add(errors, "", prefix, "wrong_type", "must be an object");
        return;
    }

    const struct fields f = {.object = v, .prefix = prefix, .errors = errors, .is_lenient = true};
    if (field_get(&f, "id") == NULL)
        field_error_add(errors, prefix, "id", "required", "is required");
    uint64_t id = (uint64_t)field_int(&f, "id", 1, (int64_t)LIMIT_ID, 1);
    int action = field_choice(&f, "action", actions, -1);
    if (field_get(&f, "action") == NULL)
        field_error_add(errors, prefix, "action", "required", "is required");
    if (action >= 0)
        *s = read_settle(&f, (enum settle_action)action, id, true);
}

void settle_body_read(struct settle_body *b, const struct json *v, struct field_errors *errors) {
    static const char *const names[] = {"items", "claim", NULL};
    b->count = 0;
    b->has_claim = false;
    if (!check_object(v, false, "body", errors))
        return;
    const struct fields f = {.object = v, .prefix = "", .errors = errors, .is_lenient = true};
    fields_known(&f, names);

    const struct json *items = json_get(v, "items");
    if (items == NULL) {
        field_error_add(errors, "", "items", "required", "is required");
    } else if (!json_is(items, JSON_ARRAY)) {
        field_error_add(errors, "", "items", "wrong_type", "must be an array");
    } else if (json_count(items) > LIMIT_BATCH) {
        field_error_add(errors, "", "items", "out_of_range", "must contain at most %d items",
                        LIMIT_BATCH);
    } else {
        b->count = json_count(items);
        for (size_t i = 0; i < b->count; i++)
            read_settle_item(&b->items[i], i, json_at(items, i), errors);
    }

    const struct json *claim = field_get(&f, "claim");
    b->has_claim = claim != NULL;
    if (b->has_claim && check_object(claim, false, "claim", errors))
        claim_body_read(&b->claim, claim, "claim.", errors);
}
