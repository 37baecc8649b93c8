#include "replica/report.h"

#include "base/json.h"
#include "base/json_member.h"

#define FIRST_TAGS_DIGITS 256 /* the rest is in the member `more_tags` */

const char *failover_reason_name(enum failover_reason reason) {
    static const char *const names[FAILOVER_REASONS] = {
        [FAILOVER_NONE] = "none",
        [FAILOVER_INITIAL] = "initial",
        [FAILOVER_TIMEOUT] = "timeout",
        [FAILOVER_RESTART] = "restart",
        [FAILOVER_RESIGNED] = "resigned",
        [FAILOVER_OPERATOR] = "operator",
        [FAILOVER_SHUTDOWN] = "shutdown",
        [FAILOVER_PREFERRED] = "preferred",
        [FAILOVER_UNREACHABLE] = "unreachable",
        [FAILOVER_DISK_FULL] = "disk_full",
        [FAILOVER_DISK_HUNG] = "disk_hung",
    };
    return names[reason];
}

static void put_text(struct json_writer *w, const char *name, const char *value) {
    json_name(w, name);
    json_put_string(w, span_str(value));
}

static void put_optional(struct json_writer *w, const struct report *r) {
    if (r->format > 0) {
        json_name(w, "format");
        json_put_u64(w, r->format);
    }
    if (r->is_incomplete) {
        json_name(w, "incomplete");
        json_put_bool(w, true);
    }
    if (r->is_hung) {
        json_name(w, "hung");
        json_put_bool(w, true);
    }
    if (r->disk_wait_ms > 0) {
        json_name(w, "disk_wait_ms");
        json_put_i64(w, r->disk_wait_ms);
    }
    if (r->requests_lead) {
        json_name(w, "requests_lead");
        json_put_bool(w, true);
    }
    if (r->capacity > 0) {
        json_name(w, "capacity");
        json_put_u64(w, r->capacity);
    }
    if (r->clock_ms > 0) {
        json_name(w, "clock_ms");
        json_put_u64(w, (uint64_t)r->clock_ms);
    }
    if (r->has_damage) {
        json_name(w, "damaged");
        json_put_bool(w, true);
    }
    if (r->has_aside_log) {
        json_name(w, "aside");
        json_put_bool(w, true);
    }
    if (r->has_safe_defaults) {
        json_name(w, "safe_defaults");
        json_put_bool(w, true);
    }
    if (r->resignation != FAILOVER_NONE)
        put_text(w, "resignation", failover_reason_name(r->resignation));
    if (r->successor[0] != '\0')
        put_text(w, "successor", r->successor);
    if (r->error[0] != '\0')
        put_text(w, "error", r->error);
    if (r->relay_key[0] != '\0')
        put_text(w, "relay_key", r->relay_key);
    if (r->public_key[0] != '\0')
        put_text(w, "public_key", r->public_key);
    if (r->tags[0] != '\0') {
        const size_t digits = strnlen(r->tags, FIRST_TAGS_DIGITS);
        json_name(w, "tags");
        json_put_string(w, span_of(r->tags, digits));
        if (r->tags[digits] != '\0')
            put_text(w, "more_tags", r->tags + digits);
        json_name(w, "tags_epoch");
        json_put_u64(w, r->tags_epoch);
    }
}

void report_put(struct buf *out, const struct report *r) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    put_text(&w, "node", r->name);
    put_text(&w, "version", r->version);
    put_text(&w, "doors", r->doors);
    json_name(&w, "position");
    json_put_u64(&w, r->position);
    json_name(&w, "full");
    json_put_bool(&w, r->is_full);
    json_name(&w, "cut_off");
    json_put_bool(&w, r->is_cut_off);
    put_optional(&w, r);
    json_end(&w, '}');
}

static bool take_text(const struct json *v, const char *name, char *out, size_t out_bytes) {
    const struct json *member = json_get(v, name);
    if (!json_is(member, JSON_STRING) || json_string(member).n >= out_bytes)
        return false;
    struct span text = json_string(member);
    if (text.n > 0)
        memcpy(out, text.p, text.n);
    out[text.n] = '\0';
    return strlen(out) == text.n;
}

/* A malformed optional member does not invalidate the report. */
static void take_optional(const struct json *v, struct report *r) {
    const struct json *incomplete = json_get(v, "incomplete"), *epoch = json_get(v, "tags_epoch");
    r->is_incomplete = json_is(incomplete, JSON_BOOL) && json_bool(incomplete);
    if (json_is(epoch, JSON_INTEGER) && json_integer(epoch) > 0)
        r->tags_epoch = (uint64_t)json_integer(epoch);
    const struct json *format = json_get(v, "format");
    if (json_is(format, JSON_INTEGER) && json_integer(format) > 0 &&
        json_integer(format) <= UINT8_MAX)
        r->format = (uint8_t)json_integer(format);
    const struct json *capacity = json_get(v, "capacity"), *aside = json_get(v, "aside");
    if (json_is(capacity, JSON_INTEGER) && json_integer(capacity) > 0)
        r->capacity = (uint64_t)json_integer(capacity);
    r->has_aside_log = json_is(aside, JSON_BOOL) && json_bool(aside);
    const struct json *damaged = json_get(v, "damaged");
    r->has_damage = json_is(damaged, JSON_BOOL) && json_bool(damaged);
    r->has_safe_defaults = member_is_true(v, "safe_defaults");
    const struct json *hung = json_get(v, "hung"), *wait = json_get(v, "disk_wait_ms");
    r->is_hung = json_is(hung, JSON_BOOL) && json_bool(hung);
    if (json_is(wait, JSON_INTEGER) && json_integer(wait) > 0)
        r->disk_wait_ms = json_integer(wait);
    const struct json *requests_lead = json_get(v, "requests_lead");
    r->requests_lead = json_is(requests_lead, JSON_BOOL) && json_bool(requests_lead);
    const struct json *clock = json_get(v, "clock_ms");
    if (json_is(clock, JSON_INTEGER) && json_integer(clock) > 0 &&
        json_integer(clock) < INT64_MAX / 4)
        r->clock_ms = json_integer(clock);
    const struct json *resignation = json_get(v, "resignation");
    for (enum failover_reason i = 0; json_is(resignation, JSON_STRING) && i < FAILOVER_REASONS; i++)
        if (span_equal_str(json_string(resignation), failover_reason_name(i)))
            r->resignation = i;
    (void)take_text(v, "successor", r->successor, sizeof r->successor);
    (void)take_text(v, "error", r->error, sizeof r->error);
    (void)take_text(v, "relay_key", r->relay_key, sizeof r->relay_key);
    (void)take_text(v, "public_key", r->public_key, sizeof r->public_key);
    (void)take_text(v, "tags", r->tags, FIRST_TAGS_DIGITS + 1);
    if (strlen(r->tags) == FIRST_TAGS_DIGITS)
        (void)take_text(v, "more_tags", r->tags + FIRST_TAGS_DIGITS,
                        sizeof r->tags - FIRST_TAGS_DIGITS);
}

bool report_get(struct span text, struct report *ret) {
    struct json_error error;
    struct json *v = json_parse(text, &error);
    const struct json *position = json_get(v, "position"), *full = json_get(v, "full"),
                      *cut_off = json_get(v, "cut_off");
    struct report r = {0};
    bool ok = take_text(v, "node", r.name, sizeof r.name) && r.name[0] != '\0' &&
              take_text(v, "version", r.version, sizeof r.version) &&
              take_text(v, "doors", r.doors, sizeof r.doors) && json_is(position, JSON_INTEGER) &&
              json_integer(position) >= 0 && json_is(full, JSON_BOOL) &&
              (cut_off == NULL || json_is(cut_off, JSON_BOOL));
    if (ok) {
        r.position = (uint64_t)json_integer(position);
        r.is_full = json_bool(full);
        r.is_cut_off = cut_off != NULL && json_bool(cut_off);
        take_optional(v, &r);
        *ret = r;
    }
    json_free(v);
    return ok;
}
