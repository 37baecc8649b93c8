#include "model/schedule/definition.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/le.h"
#include "base/limits.h"
#include "model/schedule/runs.h"

#include <stdio.h>
#include <strings.h>

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

/* Unlike the optional members, it must not be null. */
static struct span read_required(const struct fields *f, const char *name, size_t bytes_max) {
    if (field_get(f, name) == NULL)
        field_error_add(f->errors, f->prefix, name, "required", "is required");
    return field_string(f, name, bytes_max);
}

/* A name is a segment of a URL's path, and the value of a header in every protocol. */
static struct span read_name(const struct fields *f) {
    const struct span name = read_required(f, "name", SCHEDULE_NAME_MAX);
    const char *text = (const char *)name.p;
    if (text != NULL &&
        (strspn(text, ALPHANUMERIC) == 0 || strspn(text, ALPHANUMERIC "._:-") != name.n))
        field_error_add(
            f->errors, f->prefix, "name", "not_allowed",
            "must begin with an ASCII letter or digit, and contain only those and . _ : -");
    return name;
}

static void read_times(const struct fields *f, struct schedule_definition *d) {
    d->expression = read_required(f, "cron", CRON_BYTES_MAX);
    struct cron_error error;
    if (d->expression.p != NULL && !cron_parse(d->expression, &d->cron, &error))
        field_error_add(f->errors, f->prefix, "cron", "out_of_range", "%s", error.text);
    d->zone = field_string(f, "time_zone", SCHEDULE_NAME_MAX);
    if (d->zone.p == NULL)
        d->zone = span_str("UTC");
    else if (d->zone.n == 0 || strspn((const char *)d->zone.p, ALPHANUMERIC "/_+-") != d->zone.n)
        field_error_add(f->errors, f->prefix, "time_zone", "out_of_range",
                        "must be the name of a time zone, such as America/New_York");
}

static struct span read_payload(const struct fields *f) {
    if (json_count(field_get(f, "payload")) > 0) {
        field_error_add(f->errors, f->prefix, "payload", "wrong_type",
                        "must be a string: put the JSON document in quotes");
        return span_str("");
    }
    const struct span payload = field_string(f, "payload", LIMIT_POLICY_TEXT);
    return payload.p != NULL ? payload : span_str("");
}

static const struct json *read_headers(const struct fields *f) {
    const struct json *headers = field_get(f, "headers");
    if (headers == NULL || span_equal_str(member_text(f->object, "headers"), SCHEDULE_HIDDEN))
        return NULL;
    if (!json_is(headers, JSON_OBJECT)) {
        field_error_add(f->errors, f->prefix, "headers", "wrong_type", "must be an object");
        return NULL;
    }
    for (size_t i = 0; i < json_count(headers); i++) {
        const char *name = (const char *)json_name_at(headers, i).p;
        if (strcasecmp(name, SCHEDULE_HEADER) == 0 || strcasecmp(name, SCHEDULE_DUE_HEADER) == 0)
            field_error_add(f->errors, f->prefix, "headers", "not_allowed",
                            "must not contain %s, which the server sets", name);
    }
    return headers;
}

static struct schedule_definition read_entry(const struct json *entry, const char *prefix,
                                             struct field_errors *errors) {
    static const char *const names[] = {
        "name",        "cron",   "time_zone",          "payload", "headers", "key", "priority",
        "ttl_seconds", "paused", "skip_if_unfinished", NULL};
    const struct fields f = {
        .object = entry, .prefix = prefix, .errors = errors, .is_lenient = true};
    fields_known(&f, names);
    struct schedule_definition d = {.name = read_name(&f)};
    read_times(&f, &d);
    d.payload = read_payload(&f);
    d.headers = read_headers(&f);
    d.key = field_string(&f, "key", LIMIT_KEY);
    d.priority = (uint8_t)field_int(&f, "priority", 0, PRIORITY_MAX, 0);
    const int64_t ttl_seconds = field_int(&f, "ttl_seconds", 1, LIMIT_DELAY_SECONDS, 0);
    d.ttl_ms = ttl_seconds > 0 ? ttl_seconds * 1000 : -1;
    d.is_paused = field_bool(&f, "paused", false);
    d.skips_if_unfinished = field_bool(&f, "skip_if_unfinished", false);
    return d;
}

static void check_size(const struct json *list, struct field_errors *errors) {
    struct buf text = {.max = SIZE_MAX};
    json_dump(list, &text);
    if (text.n >= LIMIT_POLICY_TEXT)
        field_error_add(errors, "", "schedules", "too_long", "must be less than %d bytes as JSON",
                        LIMIT_POLICY_TEXT);
    buf_release(&text);
}

void schedules_check(const struct json *list, struct field_errors *errors) {
    if (!json_is(list, JSON_ARRAY) || json_count(list) > SCHEDULES_MAX) {
        field_error_add(errors, "", "schedules",
                        json_is(list, JSON_ARRAY) ? "too_long" : "wrong_type",
                        "must be an array of at most %d schedules", SCHEDULES_MAX);
        return;
    }
    for (size_t i = 0; i < json_count(list); i++) {
        const struct json *entry = json_at(list, i);
        if (!json_is(entry, JSON_OBJECT)) {
            field_error_add(errors, "", "schedules", "wrong_type",
                            "must contain objects with name and cron");
            return;
        }
        char prefix[40];
        snprintf(prefix, sizeof prefix, "schedules[%zu].", i);
        const struct span name = read_entry(entry, prefix, errors).name;
        if (name.n > 0 && schedules_find(list, name) != entry)
            field_error_add(errors, prefix, "name", "conflict",
                            "is the name of an earlier schedule");
    }
    if (errors->count == 0)
        check_size(list, errors);
}

struct schedule_definition schedule_read(const struct json *entry) {
    struct field_errors ignored = {0};
    return read_entry(entry, "", &ignored);
}

const struct json *schedules_find(const struct json *list, struct span name) {
    for (size_t i = 0; i < json_count(list); i++)
        if (span_equal(member_text(json_at(list, i), "name"), name))
            return json_at(list, i);
    return NULL;
}

struct span schedules_rewrite(const struct json *extensions, schedule_writer *write, void *ctx,
                              struct buf *out) {
    buf_add_byte(out, '{');
    for (size_t i = 0; i < json_count(extensions); i++) {
        const struct json *value = json_member_at(extensions, i);
        json_add_name(json_name_at(extensions, i), out);
        if (!span_equal_str(json_name_at(extensions, i), "schedules")) {
            json_dump(value, out);
            continue;
        }
        buf_add_byte(out, '[');
        for (size_t k = 0; k < json_count(value); k++) {
            buf_add_str(out, k > 0 ? ",{" : "{");
            write(ctx, k, json_at(value, k), out);
            buf_add_byte(out, '}');
        }
        buf_add_byte(out, ']');
    }
    buf_add_byte(out, '}');
    return buf_span(out);
}

uint64_t schedule_timing_hash(const struct schedule_definition *d) {
    enum { FLAGS = 3 };
    uint8_t bytes[FLAGS + 8 * CRON_FIELDS] = {d->cron.is_fixed_time, d->cron.matches_either_day,
                                              d->is_paused};
    for (size_t i = 0; i < CRON_FIELDS; i++)
        le_put64(bytes + FLAGS + 8 * i, d->cron.values[i]);
    return hash64(d->zone, hash64(span_of(bytes, sizeof bytes), 0));
}

struct message_new schedule_message(const struct schedule_definition *d, int64_t due_at,
                                    struct buf *storage) {
    char due[TIME_TEXT_SIZE];
    time_format(due_at, due);
    buf_printf(storage, "{\"" SCHEDULE_HEADER "\":\"%s\",\"" SCHEDULE_DUE_HEADER "\":\"%.10sT%sZ\"",
               (const char *)d->name.p, due, due + strlen("YYYY-MM-DD "));
    json_add_members_except(d->headers, SCHEDULE_HEADER, storage);
    buf_add_byte(storage, '}');
    return (struct message_new){.payload = d->payload,
                                .headers = buf_span(storage),
                                .key = d->key,
                                .priority = d->priority,
                                .delay_ms = -1,
                                .ttl_ms = d->ttl_ms};
}
