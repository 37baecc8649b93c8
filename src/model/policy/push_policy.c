#include "model/policy/push_policy.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/secrets.h"
#include "model/policy/defaults.h"
#include "model/policy/effective_policy.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

enum { KEY_BYTES_MIN = 24, HEADERS_MAX = 16, HEADER_NAME_BYTES_MAX = 64 };
enum { TIMEOUT_SECONDS_DEFAULT = 15, TIMEOUT_SECONDS_MAX = 600, HOUR_SECONDS = 3600 };

static const char *const formats[] = {"raw", "pubsub", "pubsub_unwrapped", "pubsub_payload", NULL};

const char *push_format_name(enum push_format format) {
    return formats[format];
}

/* -- validation ------------------------------------------------------------------------------- */

struct span push_url_origin(struct span url) {
    size_t n = span_starts_with_nocase(url, "https://")  ? strlen("https://")
               : span_starts_with_nocase(url, "http://") ? strlen("http://")
                                                         : 0;
    while (n > 0 && n < url.n && url.p[n] != '/' && url.p[n] != '?' && url.p[n] != '#')
        n++;
    return span_of(url.p, n);
}

const char *push_url_error(struct span url) {
    struct span origin = push_url_origin(url);
    if (origin.n == 0 || origin.p[origin.n - 1] == '/')
        return "must begin with https:// or http:// and a host";
    for (size_t i = 0; i < url.n; i++) {
        if (url.p[i] <= ' ' || url.p[i] > '~' || url.p[i] == '\\')
            return "must be ASCII without spaces, backslashes or control characters";
    }
    if (memchr(origin.p, '@', origin.n) != NULL)
        return "must not contain a user or password: set an Authorization header instead";
    bool is_masked = span_equal_str(span_of(url.p + origin.n, url.n - origin.n), "/" PUSH_MASK);
    return is_masked ? "is masked: read the policy with the admin role" : NULL;
}

bool push_key_parse(struct span secret, struct push_key *ret) {
    const size_t prefix = strlen(PUSH_SECRET_PREFIX);
    uint8_t bytes[2 * sizeof ret->bytes];
    struct buf key = {.p = bytes, .cap = sizeof bytes, .max = sizeof bytes};
    if (!span_starts_with_nocase(secret, PUSH_SECRET_PREFIX) || secret.n > sizeof bytes ||
        base64_decode(span_of(secret.p + prefix, secret.n - prefix), &key) != OK ||
        key.n < KEY_BYTES_MIN || key.n > sizeof ret->bytes)
        return false;
    memcpy(ret->bytes, key.p, key.n);
    ret->count = key.n;
    return true;
}

bool push_header_name_is_allowed(struct span name) {
    static const char *const reserved[] = {"host",
                                           "content-length",
                                           "transfer-encoding",
                                           "connection",
                                           "keep-alive",
                                           "upgrade",
                                           "expect",
                                           "te",
                                           "trailer"};
    for (size_t i = 0; i < sizeof reserved / sizeof *reserved; i++) {
        if (name.n == strlen(reserved[i]) && span_starts_with_nocase(name, reserved[i]))
            return false;
    }
    for (size_t i = 0; i < name.n; i++) {
        uint8_t c = name.p[i];
        if (c == '\0' || c > '~' || !(isalnum(c) || strchr("!#$%&'*+-.^_`|~", c) != NULL))
            return false;
    }
    return name.n > 0 && !span_starts_with_nocase(name, "webhook-") &&
           !span_starts_with_nocase(name, "nixie-");
}

/* The name of a Pub/Sub attribute can be longer. */
static bool is_configurable_header(struct span name) {
    return name.n <= HEADER_NAME_BYTES_MAX && push_header_name_is_allowed(name);
}

bool push_header_value_is_valid(struct span value) {
    for (size_t i = 0; i < value.n; i++) {
        if ((value.p[i] < ' ' && value.p[i] != '\t') || value.p[i] == 0x7f)
            return false;
    }
    return value.n <= PUSH_HEADER_VALUE_MAX;
}

static bool is_mask(const struct json *v) {
    return json_is(v, JSON_STRING) && span_equal_str(json_string(v), PUSH_MASK);
}

static bool is_reference(const struct json *v) {
    return json_is(v, JSON_OBJECT);
}

static void check_reference(const struct json *v, const char *prefix, struct field_errors *errors) {
    static const char *const names[] = {"name", NULL};
    const struct json *name = json_get(v, "name");
    fields_known(&(struct fields){.object = v, .prefix = prefix, .errors = errors}, names);
    if (!json_is(name, JSON_STRING) || !secret_name_is_valid(json_string(name)))
        field_error_add(errors, prefix, "name", name == NULL ? "required" : "out_of_range",
                        "must name a file in secrets-dir");
}

static void check_secrets(const struct json *secrets, struct field_errors *errors) {
    if (!json_is(secrets, JSON_ARRAY) || json_count(secrets) > PUSH_SECRETS_MAX) {
        field_error_add(errors, "push.", "secrets", "out_of_range",
                        "must be an array of at most %d secrets", PUSH_SECRETS_MAX);
        return;
    }
    for (size_t i = 0; i < json_count(secrets); i++) {
        const struct json *v = json_at(secrets, i);
        struct push_key key;
        char prefix[40];
        snprintf(prefix, sizeof prefix, "push.secrets[%zu].", i);
        if (is_reference(v))
            check_reference(v, prefix, errors);
        else if (!is_mask(v) && !(json_is(v, JSON_STRING) && push_key_parse(json_string(v), &key)))
            field_error_add(
                errors, "push.", "secrets", "out_of_range",
                "must each be whsec_ followed by 24 to 64 bytes in base64, or {\"name\": FILE}");
    }
}

static void check_headers(const struct json *headers, struct field_errors *errors) {
    if (!json_is(headers, JSON_OBJECT) || json_count(headers) > HEADERS_MAX) {
        field_error_add(errors, "push.", "headers", "out_of_range",
                        "must be an object with at most %d members", HEADERS_MAX);
        return;
    }
    for (size_t i = 0; i < json_count(headers); i++) {
        struct span name = json_name_at(headers, i);
        const struct json *v = json_member_at(headers, i);
        char prefix[HEADER_NAME_BYTES_MAX + 16];
        snprintf(prefix, sizeof prefix, "push.headers.%.*s.", HEADER_NAME_BYTES_MAX,
                 (const char *)name.p);
        if (!is_configurable_header(name))
            field_error_add(errors, "push.headers.", (const char *)name.p, "not_allowed",
                            "is reserved or not a valid header name");
        else if (is_reference(v))
            check_reference(v, prefix, errors);
        else if (!(json_is(v, JSON_STRING) && push_header_value_is_valid(json_string(v))))
            field_error_add(errors, "push.headers.", (const char *)name.p, "out_of_range",
                            "must be one line of at most %d bytes, or {\"name\": FILE}",
                            PUSH_HEADER_VALUE_MAX);
    }
}

static void check_forward_headers(const struct json *names, struct field_errors *errors) {
    bool is_valid = json_is(names, JSON_ARRAY) && json_count(names) <= HEADERS_MAX;
    for (size_t i = 0; is_valid && i < json_count(names); i++)
        is_valid = json_is(json_at(names, i), JSON_STRING) &&
                   is_configurable_header(json_string(json_at(names, i)));
    if (!is_valid)
        field_error_add(errors, "push.", "forward_headers", "out_of_range",
                        "must be an array of at most %d header names that are not reserved",
                        HEADERS_MAX);
}

struct push_policy push_policy_read(const struct json *push, struct field_errors *errors) {
    static const char *const names[] = {"url",    "secrets",         "timeout_seconds", "headers",
                                        "format", "forward_headers", "external",        NULL};
    if (!json_is(push, JSON_OBJECT)) {
        field_error_add(errors, "", "push", "wrong_type", "must be an object or null");
        return (struct push_policy){0};
    }
    const struct fields f = {.object = push, .prefix = "push.", .errors = errors};
    fields_known(&f, names);
    const struct push_policy p = {
        .url = field_string(&f, "url", PUSH_URL_MAX),
        .format = (enum push_format)field_choice(&f, "format", formats, PUSH_RAW),
        .timeout_ms = 1000 * field_int(&f, "timeout_seconds", 1, TIMEOUT_SECONDS_MAX,
                                       TIMEOUT_SECONDS_DEFAULT),
        .is_external = field_bool(&f, "external", false),
        .secrets = field_get(&f, "secrets"),
        .headers = field_get(&f, "headers"),
        .forward_headers = field_get(&f, "forward_headers"),
    };
    const char *error = push_url_error(p.url);
    if (field_get(&f, "url") == NULL)
        field_error_add(errors, "push.", "url", "required", "is required");
    else if (error != NULL && errors->count == 0)
        field_error_add(errors, "push.", "url", "out_of_range", "%s", error);
    if (p.secrets != NULL)
        check_secrets(p.secrets, errors);
    if (p.headers != NULL)
        check_headers(p.headers, errors);
    if (p.forward_headers != NULL)
        check_forward_headers(p.forward_headers, errors);
    return p;
}

void push_policy_check(const struct json *push, struct field_errors *errors) {
    (void)push_policy_read(push, errors);
}

bool push_policy_names_secrets(const struct push_policy *p) {
    bool is_found = false;
    for (size_t i = 0; i < json_count(p->secrets); i++)
        is_found |= is_reference(json_at(p->secrets, i));
    for (size_t i = 0; i < json_count(p->headers); i++)
        is_found |= is_reference(json_member_at(p->headers, i));
    return is_found;
}

bool push_has_credentials(const struct json *push) {
    return json_count(json_get(push, "secrets")) + json_count(json_get(push, "headers")) > 0;
}

bool push_is_external(const struct json *push) {
    return member_is_true(push, "external");
}

struct json *push_policy_parse(struct span extensions) {
    struct json *root = json_parse_stored(extensions);
    if (json_get(root, "push") != NULL)
        return root;
    json_free(root);
    return NULL;
}

/* The schedule that the Standard Webhooks specification recommends. */
static struct backoff default_backoff(void) {
    static const uint32_t waits[] = {5,
                                     300,
                                     1800,
                                     2 * HOUR_SECONDS,
                                     5 * HOUR_SECONDS,
                                     10 * HOUR_SECONDS,
                                     14 * HOUR_SECONDS,
                                     20 * HOUR_SECONDS,
                                     24 * HOUR_SECONDS};
    struct backoff b = policy_default().backoff;
    b.kind = BACKOFF_LIST;
    b.jitter = JITTER_EQUAL;
    b.list_count = sizeof waits / sizeof *waits;
    memcpy(b.list_seconds, waits, sizeof waits);
    return b;
}

void push_policy_apply_defaults(const struct json *document, struct policy *p) {
    if (!json_is(json_get(document, "push"), JSON_OBJECT))
        return;
    const struct policy general = policy_default();
    if (json_get(document, "max_retries") == NULL && p->max_retries == general.max_retries)
        p->max_retries = (uint8_t)(default_backoff().list_count + 1);
    if (json_get(document, "backoff") == NULL && backoff_equal(&p->backoff, &general.backoff))
        p->backoff = default_backoff();
    if (json_get(document, "breaker") == NULL && !p->breaker.is_on &&
        !member_is_true(document, "protect"))
        p->breaker = breaker_policy_default();
    policy_declare(p, MEMBERS_ALL);
}

void push_policy_compile(struct effective_policy *p) {
    if (!p->is_push)
        return;
    const struct backoff backoff = default_backoff();
    struct policy with_default = p->base;
    with_default.breaker = breaker_policy_default();
    p->has_webhook_breaker = policy_equal(&p->base, &with_default) && p->texts.breaker_error.n == 0;
    p->has_webhook_backoff = backoff_equal(&p->base.backoff, &backoff);
}

/* -- masking ---------------------------------------------------------------------------------- */

struct rewrite {
    /* Writes a secret or a header's value. `stored` is the one in its place in `current`, or NULL. */
    void (*write_value)(const struct rewrite *r, const char *member, const struct json *v,
                        const struct json *stored);
    struct field_errors *errors; /* for restore_value */
    const struct json *current;  /* the stored `push` whose values may be kept, or NULL */
    bool hides_path;
    struct buf *out;
};

/* Several values of one member share an error. */
static void report_lost_value(struct field_errors *errors, const char *member) {
    const struct span last =
        span_str(errors->count > 0 ? errors->items[errors->count - 1].field : "");
    if (span_starts_with(last, "push.") &&
        strcmp((const char *)last.p + strlen("push."), member) == 0)
        return;
    field_error_add(
        errors, "push.", member, "required",
        "must be given again: stored values are kept only while the URL's scheme, host and port are unchanged");
}

static void mask_value(const struct rewrite *r, const char *member, const struct json *v,
                       const struct json *stored) {
    (void)member, (void)stored;
    if (json_is(v, JSON_STRING))
        buf_add_str(r->out, "\"" PUSH_MASK "\"");
    else
        json_dump(v, r->out);
}

static void restore_value(const struct rewrite *r, const char *member, const struct json *v,
                          const struct json *stored) {
    if (is_mask(v) && json_is(stored, JSON_STRING))
        v = stored;
    else if (is_mask(v))
        report_lost_value(r->errors, member);
    json_dump(v, r->out);
}

/* The masks stand for the stored inline secrets, in order. */
static void rewrite_secrets(const struct rewrite *r, const struct json *secrets) {
    const struct json *current = json_get(r->current, "secrets");
    buf_add_byte(r->out, '[');
    for (size_t i = 0, next = 0; i < json_count(secrets); i++) {
        const struct json *v = json_at(secrets, i), *stored = NULL;
        while (is_mask(v) && !json_is(stored, JSON_STRING) && next < json_count(current))
            stored = json_at(current, next++);
        buf_add_str(r->out, i > 0 ? "," : "");
        r->write_value(r, "secrets", v, stored);
    }
    buf_add_byte(r->out, ']');
}

static void rewrite_headers(const struct rewrite *r, const struct json *headers) {
    buf_add_byte(r->out, '{');
    for (size_t i = 0; i < json_count(headers); i++) {
        struct span name = json_name_at(headers, i);
        json_add_name(name, r->out);
        r->write_value(r, "headers", json_member_at(headers, i),
                       json_get(json_get(r->current, "headers"), (const char *)name.p));
    }
    buf_add_byte(r->out, '}');
}

static struct span url_of(const struct json *root) {
    return root != NULL ? json_string(json_get(json_get(root, "push"), "url")) : span_str("");
}

/* The members get a fixed order, so that equal policies have equal texts. */
static struct span rewrite(const struct rewrite *r, const struct json *root) {
    static const char *const public_members[] = {"timeout_seconds", "format", "forward_headers",
                                                 "external"};
    const struct json *push = json_get(root, "push");
    struct json_writer w;
    buf_clear(r->out);
    buf_add_byte(r->out, '{');
    json_add_members_except(root, "push", r->out);
    json_add_name(span_str("push"), r->out);
    buf_add_str(r->out, "{\"url\":");
    json_writer_init(&w, r->out);
    json_put_string(&w, r->hides_path ? push_url_origin(url_of(root)) : url_of(root));
    if (r->hides_path) {
        r->out->n--; /* reopens the string */
        buf_add_str(r->out, "/" PUSH_MASK "\"");
    }
    if (json_get(push, "secrets") != NULL) {
        json_add_name(span_str("secrets"), r->out);
        rewrite_secrets(r, json_get(push, "secrets"));
    }
    if (json_get(push, "headers") != NULL) {
        json_add_name(span_str("headers"), r->out);
        rewrite_headers(r, json_get(push, "headers"));
    }
    for (size_t i = 0; i < sizeof public_members / sizeof *public_members; i++) {
        if (json_get(push, public_members[i]) == NULL)
            continue;
        json_add_name(span_str(public_members[i]), r->out);
        json_dump(json_get(push, public_members[i]), r->out);
    }
    buf_add_str(r->out, "}}");
    return buf_span(r->out);
}

struct span push_policy_mask(struct span extensions, bool hides_path, struct buf *storage) {
    struct json *root = push_policy_parse(extensions);
    if (root != NULL)
        extensions = rewrite(
            &(struct rewrite){.write_value = mask_value, .hides_path = hides_path, .out = storage},
            root);
    json_free(root);
    return extensions;
}

struct span push_policy_unmask(struct span extensions, struct span current, struct buf *storage,
                               struct field_errors *errors) {
    struct json *root = push_policy_parse(extensions), *stored = push_policy_parse(current);
    bool is_same_origin =
        span_equal(push_url_origin(url_of(root)), push_url_origin(url_of(stored)));
    const struct rewrite r = {.write_value = restore_value,
                              .errors = errors,
                              .current = is_same_origin ? json_get(stored, "push") : NULL,
                              .out = storage};
    if (root != NULL)
        extensions = rewrite(&r, root);
    if (extensions.n > LIMIT_POLICY_TEXT)
        field_error_add(errors, "", "push", "too_long", "must be less than %d bytes as JSON",
                        LIMIT_POLICY_TEXT);
    json_free(root);
    json_free(stored);
    return extensions;
}
