#include "model/policy/alert.h"

#include "base/hmac.h"
#include "base/json_member.h"
#include "base/le.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { PREFIX_SIZE = 32, DIGEST_DIGITS = 8 };

#define MILLION 1000000
#define YEAR_SECONDS INT64_C(31536000)
#define PER_MINUTE_MOST 1000000000
#define REPEAT_SECONDS_LEAST 60

static const char *const kind_names[ALERT_KIND_COUNT + 1] = {
    [ALERT_DEAD_LETTER] = "dead_letter",
    [ALERT_RATE] = "rate",
    [ALERT_NEW_GROUP] = "new_group",
    [ALERT_REGRESSED_GROUP] = "regressed_group",
    [ALERT_OLDEST_AGE] = "oldest_age",
    [ALERT_SOONEST_EXPIRY] = "soonest_expiry",
    [ALERT_BREAKER_OPENED] = "breaker_opened",
    [ALERT_REDRIVE_STOPPED] = "redrive_stopped",
    [ALERT_SOURCE_FAILING] = "source_failing",
    [ALERT_SOURCE_LAG] = "source_lag",
    [ALERT_SOURCE_LOST] = "source_lost",
    [ALERT_CONSUMER_STALLED] = "consumer_stalled",
    [ALERT_FAILING] = "failing",
    [ALERT_WAITING] = "waiting",
    [ALERT_UNHEALTHY] = "unhealthy",
    [ALERT_OBJECTIVE] = "objective",
};

static const char *const format_names[] = {[ALERT_JSON] = "json",
                                           [ALERT_SLACK] = "slack",
                                           [ALERT_TEAMS] = "teams",
                                           [ALERT_PAGERDUTY] = "pagerduty",
                                           NULL};

const char *alert_kind_name(enum alert_kind k) {
    assert((unsigned)k < ALERT_KIND_COUNT);
    return kind_names[k];
}

int alert_kind_parse(struct span name) {
    for (int k = 0; k < ALERT_KIND_COUNT; k++) {
        if (span_equal_str(name, kind_names[k]))
            return k;
    }
    return -1;
}

const char *alert_format_name(enum alert_format format) {
    return format_names[format];
}

int alert_format_parse(struct span name) {
    for (int format = 0; format_names[format] != NULL; format++) {
        if (span_equal_str(name, format_names[format]))
            return format;
    }
    return -1;
}

/* -- one alert ------------------------------------------------------------------------------- */

/* The rest of a text behind `start`; empty when it does not begin so. */
static struct span behind(struct span text, const char *start) {
    size_t n = strlen(start);
    bool begins = text.n >= n && memcmp(text.p, start, n) == 0;
    return begins ? span_of(text.p + n, text.n - n) : span_of(NULL, 0);
}

bool alert_url_is_valid(struct span url) {
    struct span rest = behind(url, "https://");
    if (rest.n == 0)
        rest = behind(url, "http://");
    for (size_t i = 0; i < rest.n; i++) {
        if (rest.p[i] <= ' ' || rest.p[i] >= 0x7f)
            return false;
    }
    return rest.n > 0 && memchr("/?#:@", rest.p[0], 5) == NULL;
}

static void read_url(const struct fields *f, char ret[static ALERT_URL_MAX + 1]) {
    unsigned errors_before = f->errors->count;
    struct span url = field_string(f, "url", ALERT_URL_MAX);
    if (json_get(f->object, "url") == NULL)
        field_error_add(f->errors, f->prefix, "url", "required", "is required");
    else if (f->errors->count == errors_before && !alert_url_is_valid(url))
        field_error_add(f->errors, f->prefix, "url", "out_of_range",
                        "must be a URL that begins with https:// or http://, in ASCII");
    if (url.n > 0)
        memcpy(ret, url.p, url.n);
    ret[url.n] = '\0';
}

/* Whether the alert's kind looks at this member; told when it is there and has no effect. */
static bool is_of(const struct fields *f, enum alert_kind kind, enum alert_kind wanted,
                  const char *name) {
    if (kind != wanted && json_get(f->object, name) != NULL)
        field_error_add(f->errors, f->prefix, name, "not_allowed", "has no meaning with kind %s",
                        kind_names[kind]);
    return kind == wanted;
}

static void read_kind(const struct fields *f, struct alert *a) {
    if (json_get(f->object, "kind") == NULL)
        field_error_add(f->errors, f->prefix, "kind", "required", "is required");
    int kind = field_choice(f, "kind", kind_names, -1);
    if (kind < 0)
        return;
    a->kind = (enum alert_kind)kind;
    if (a->kind == ALERT_SOURCE_FAILING || a->kind == ALERT_SOURCE_LAG)
        a->after_ms = 1000 * field_int(f, "after_seconds", 0, YEAR_SECONDS, 300);
    else if (a->kind == ALERT_WAITING)
        a->after_ms = 1000 * field_int(f, "after_seconds", 1, YEAR_SECONDS, 900);
    else if (is_of(f, a->kind, ALERT_DEAD_LETTER, "after_seconds"))
        a->after_ms = 1000 * field_int(f, "after_seconds", 0, YEAR_SECONDS, 3600);
    if (is_of(f, a->kind, ALERT_SOURCE_LAG, "records"))
        a->records = field_int(f, "records", 1, INT32_MAX, ALERT_LAG_DEFAULT);
    if (is_of(f, a->kind, ALERT_RATE, "per_minute"))
        a->per_minute = (uint32_t)field_int(f, "per_minute", 1, PER_MINUTE_MOST, 60);
    if (is_of(f, a->kind, ALERT_OLDEST_AGE, "share"))
        a->share_ppm = (uint32_t)(field_number(f, "share", 0.01, 1, 0.8) * MILLION + 0.5);
    if (is_of(f, a->kind, ALERT_SOONEST_EXPIRY, "within_seconds"))
        a->within_ms = 1000 * field_int(f, "within_seconds", 1, YEAR_SECONDS, 86400);
    if (is_of(f, a->kind, ALERT_REDRIVE_STOPPED, "awaiting_approval"))
        a->reports_approvals = field_bool(f, "awaiting_approval", false);
}

/* Whether a routing key or URL ends with the mask and a digest. */
static bool is_masked(struct span text) {
    const size_t n = strlen(ALERT_SECRET_MASK) + DIGEST_DIGITS;
    return text.n >= n && span_starts_with(span_of(text.p + text.n - n, n), ALERT_SECRET_MASK);
}

static void refuse_with_format(const struct fields *f, enum alert_format format, const char *name) {
    if (json_get(f->object, name) != NULL)
        field_error_add(f->errors, f->prefix, name, "not_allowed", "has no meaning with format %s",
                        format_names[format]);
}

static void read_routing_key(const struct fields *f, char ret[static ALERT_ROUTING_KEY_BYTES + 1]) {
    field_require(f, "routing_key");
    const struct span key = field_string(f, "routing_key", SIZE_MAX);
    bool is_valid = key.n == (is_masked(key) ? strlen(ALERT_SECRET_MASK) + DIGEST_DIGITS
                                             : ALERT_ROUTING_KEY_BYTES);
    for (size_t i = 0; i < key.n; i++)
        is_valid &= key.p[i] > ' ' && key.p[i] < 0x7f;
    if (is_valid)
        memcpy(ret, key.p, key.n);
    else if (key.p != NULL)
        field_error_add(f->errors, f->prefix, "routing_key", "out_of_range",
                        "must be the integration key of a PagerDuty service: %d characters",
                        ALERT_ROUTING_KEY_BYTES);
}

static void read_format(const struct fields *f, struct alert *a) {
    a->format = (enum alert_format)field_choice(f, "format", format_names, ALERT_JSON);
    if (a->format != ALERT_JSON)
        refuse_with_format(f, a->format, "secret");
    if (a->format == ALERT_PAGERDUTY)
        read_routing_key(f, a->routing_key);
    else
        refuse_with_format(f, a->format, "routing_key");
    if (a->format == ALERT_SLACK || a->format == ALERT_TEAMS)
        refuse_with_format(f, a->format, "share_incidents");
    else if (a->format == ALERT_PAGERDUTY || is_of(f, a->kind, ALERT_OBJECTIVE, "share_incidents"))
        a->shares_incidents = field_bool(f, "share_incidents", false);
}

static void read_alert(const struct json *v, size_t number, struct field_errors *errors,
                       struct alert *ret) {
    static const char *const names[] = {"kind",
                                        "url",
                                        "secret",
                                        "after_seconds",
                                        "per_minute",
                                        "share",
                                        "within_seconds",
                                        "repeat_seconds",
                                        "records",
                                        "format",
                                        "routing_key",
                                        "share_incidents",
                                        "values",
                                        "awaiting_approval",
                                        NULL};
    char prefix[PREFIX_SIZE];
    snprintf(prefix, sizeof prefix, "alerts[%zu].", number);
    const struct fields f = {.object = v, .prefix = prefix, .errors = errors};
    memset(ret, 0, sizeof *ret);
    fields_known(&f, names);
    read_kind(&f, ret);
    read_url(&f, ret->url);
    read_format(&f, ret);
    ret->quotes_values = field_bool(&f, "values", false);
    struct span secret = field_string(&f, "secret", ALERT_SECRET_MAX);
    if (secret.n > 0)
        memcpy(ret->secret, secret.p, secret.n);
    ret->secret_bytes = secret.n;
    const int64_t repeat_seconds = alert_is_about_causes(ret->kind)    ? ALERT_CAUSES_SECONDS
                                   : alert_reports_recovery(ret->kind) ? YEAR_SECONDS
                                                                       : 3600;
    ret->repeat_ms =
        1000 * field_int(&f, "repeat_seconds", REPEAT_SECONDS_LEAST, YEAR_SECONDS, repeat_seconds);
}

/* -- all of them ----------------------------------------------------------------------------- */

void alerts_check(const struct json *alerts, struct field_errors *errors) {
    if (!json_is(alerts, JSON_ARRAY)) {
        field_error_add(errors, "", "alerts", "wrong_type", "must be an array of alerts");
        return;
    }
    if (json_count(alerts) > ALERTS_MAX) {
        field_error_add(errors, "", "alerts", "out_of_range", "must contain at most %d alerts",
                        ALERTS_MAX);
        return;
    }
    for (size_t i = 0; i < json_count(alerts); i++) {
        struct alert ignored;
        if (json_is(json_at(alerts, i), JSON_OBJECT)) {
            read_alert(json_at(alerts, i), i, errors, &ignored);
        } else {
            char name[PREFIX_SIZE];
            snprintf(name, sizeof name, "alerts[%zu]", i);
            field_error_add(errors, "", name, "wrong_type", "must be an object");
        }
    }
}

size_t alerts_read(struct span json, struct alert *ret, size_t most) {
    if (json.n == 0)
        return 0;
    struct json_error json_error;
    struct json *v = json_parse(json, &json_error);
    assert(json_is(v, JSON_ARRAY));
    struct field_errors errors = {0};
    size_t n = json_count(v) < most ? json_count(v) : most;
    for (size_t i = 0; i < n; i++)
        read_alert(json_at(v, i), i, &errors, &ret[i]);
    assert(errors.count == 0); /* alerts_check found it good */
    json_free(v);
    return n;
}

static uint64_t digest(const struct span *parts, size_t count) {
    uint8_t sum[HMAC_BYTES];
    hmac_sha256(span_str("nixie alert"), parts, count, sum);
    return le_get64(sum);
}

uint64_t alert_receiver_id(const struct alert *a) {
    const struct span parts[] = {span_str(format_names[a->format]), span_str(a->routing_key),
                                 span_str(a->url)};
    return digest(parts, sizeof parts / sizeof parts[0]);
}

/* -- secrets that are not shown -------------------------------------------------------------- */

/* The members of an alert that can hold a secret. */
struct credentials {
    struct span url, secret, routing_key;
};

static struct credentials credentials_of(const struct json *alert) {
    return (struct credentials){.url = member_text(alert, "url"),
                                .secret = member_text(alert, "secret"),
                                .routing_key = member_text(alert, "routing_key")};
}

/* One alert, written again with other credentials. */
struct rewriting {
    struct json_writer *w;
    const struct credentials *credentials;
};

static bool rewrite_member(void *ctx, const char *name, const struct json *member) {
    struct rewriting *r = ctx;
    json_name(r->w, name);
    if (strcmp(name, "url") == 0)
        json_put_string(r->w, r->credentials->url);
    else if (strcmp(name, "secret") == 0)
        json_put_string(r->w, r->credentials->secret);
    else if (strcmp(name, "routing_key") == 0)
        json_put_string(r->w, r->credentials->routing_key);
    else
        json_put_value(r->w, member);
    return true;
}

static void rewrite(const struct json *alert, const struct credentials *credentials,
                    struct json_writer *w) {
    struct rewriting r = {.w = w, .credentials = credentials};
    json_begin(w, '{');
    (void)json_each(alert, rewrite_member, &r);
    json_end(w, '}');
}

static bool has_secret_url(const struct json *alert) {
    const struct span format = member_text(alert, "format");
    return span_equal_str(format, format_names[ALERT_SLACK]) ||
           span_equal_str(format, format_names[ALERT_TEAMS]);
}

/* Appends "https://HOST/", without a user name or password. */
static void add_origin(struct span url, struct buf *out) {
    const size_t scheme_bytes = strlen(span_starts_with(url, "https") ? "https://" : "http://");
    assert(url.n > scheme_bytes); /* alerts_check found it good */
    size_t start = scheme_bytes, end = scheme_bytes;
    for (; end < url.n && strchr("/?#", url.p[end]) == NULL; end++)
        if (url.p[end] == '@')
            start = end + 1;
    buf_add(out, url.p, scheme_bytes);
    buf_add(out, url.p + start, end - start);
    buf_add_byte(out, '/');
}

/* Returns the masked form of a URL or routing key, which is valid until `storage` changes. */
static struct span mask_value(struct span value, bool is_url, struct buf *storage) {
    if (is_masked(value))
        return value;
    buf_clear(storage);
    if (is_url)
        add_origin(value, storage);
    buf_printf(storage, ALERT_SECRET_MASK "%0*" PRIx32, DIGEST_DIGITS, (uint32_t)digest(&value, 1));
    return buf_span(storage);
}

static struct credentials masked_credentials(const struct json *alert, struct buf *storage) {
    struct credentials c = credentials_of(alert);
    c.secret = span_str(c.secret.n > 0 ? ALERT_SECRET_MASK : "");
    if (has_secret_url(alert))
        c.url = mask_value(c.url, true, storage);
    else if (c.routing_key.n > 0)
        c.routing_key = mask_value(c.routing_key, false, storage);
    return c;
}

static void mask(struct span json, bool masks_urls, struct buf *out) {
    if (json.n == 0)
        return;
    struct json_error error;
    struct json_writer w;
    struct buf storage = {.max = SIZE_MAX};
    struct json *alerts = json_parse(json, &error);
    assert(json_is(alerts, JSON_ARRAY)); /* alerts_check found it good */
    json_writer_init(&w, out);
    json_begin(&w, '[');
    for (size_t i = 0; i < json_count(alerts); i++) {
        struct credentials c = masked_credentials(json_at(alerts, i), &storage);
        if (masks_urls)
            c.url = span_str(ALERT_URL_MASK);
        rewrite(json_at(alerts, i), &c, &w);
    }
    json_end(&w, ']');
    buf_release(&storage);
    json_free(alerts);
}

void alerts_mask(struct span json, struct buf *out) {
    mask(json, false, out);
}

void alerts_mask_urls(struct span json, struct buf *out) {
    mask(json, true, out);
}

/* The secret of an alert among `present`; empty when there is none to the same URL. */
static struct span find_secret(const struct json *present, const struct json *alert) {
    struct span found = {0};
    for (size_t i = 0; i < json_count(present); i++) {
        const struct json *other = json_at(present, i);
        if (!span_equal(member_text(other, "url"), member_text(alert, "url")) ||
            member_text(other, "secret").n == 0)
            continue;
        if (span_equal(member_text(other, "kind"), member_text(alert, "kind")))
            return member_text(other, "secret");
        if (found.n == 0)
            found = member_text(other, "secret");
    }
    return found;
}

/* Replaces a masked URL or routing key with that of the alert among `present` that is shown in the same way. */
static bool find_credentials(const struct json *present, struct credentials *c) {
    struct buf storage = {.max = SIZE_MAX};
    bool is_found = false;
    for (size_t i = 0; i < json_count(present) && !is_found; i++) {
        const struct credentials shown = masked_credentials(json_at(present, i), &storage);
        is_found = span_equal(shown.url, c->url) && span_equal(shown.routing_key, c->routing_key);
        if (is_found)
            *c = credentials_of(json_at(present, i));
    }
    buf_release(&storage);
    return is_found;
}

static struct credentials unmask(const struct json *alert, const struct json *present,
                                 const char *prefix, struct field_errors *errors) {
    struct credentials c = credentials_of(alert);
    if (span_equal_str(c.url, ALERT_URL_MASK)) {
        field_error_add(errors, prefix, "url", "required",
                        "is masked: read the policy again with the role admin");
    } else if (span_equal_str(c.secret, ALERT_SECRET_MASK)) {
        c.secret = find_secret(present, alert);
        if (c.secret.n == 0)
            field_error_add(
                errors, prefix, "secret", "required",
                "refers to the stored secret for this URL, but there is none: give the secret itself");
    } else if (is_masked(has_secret_url(alert) ? c.url : c.routing_key) &&
               !find_credentials(present, &c)) {
        field_error_add(errors, prefix, has_secret_url(alert) ? "url" : "routing_key", "required",
                        "is masked, and the queue has no such stored value for this receiver: "
                        "give the value itself");
    }
    return c;
}

void alerts_unmask(struct span json, struct span present, struct buf *out,
                   struct field_errors *errors) {
    if (json.n == 0)
        return;
    struct json_error error;
    struct json_writer w;
    struct json *alerts = json_parse(json, &error);
    struct json *known = json_parse_stored(present);
    assert(json_is(alerts, JSON_ARRAY) && (present.n == 0 || json_is(known, JSON_ARRAY)));
    json_writer_init(&w, out);
    json_begin(&w, '[');
    for (size_t i = 0; i < json_count(alerts); i++) {
        char prefix[PREFIX_SIZE];
        snprintf(prefix, sizeof prefix, "alerts[%zu].", i);
        const struct credentials c = unmask(json_at(alerts, i), known, prefix, errors);
        rewrite(json_at(alerts, i), &c, &w);
    }
    json_end(&w, ']');
    json_free(known);
    json_free(alerts);
}
