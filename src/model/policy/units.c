#include "model/policy/units.h"

#include "base/glob.h"
#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/setting.h"

bool member_is_seconds(struct span name) {
    return glob_match(span_str("*_seconds"), name);
}

bool member_is_share(struct span name) {
    static const char *const names[] = {"share", "dead_share", "outage_share", "retry_budget",
                                        NULL};
    return span_is_one_of(name, names);
}

bool member_is_bytes(struct span name) {
    return glob_match(span_str("*_bytes"), name);
}

bool seconds_to_json(struct span text, struct buf *out) {
    int64_t ms;
    /* A number in quotes stays an error. */
    if (text.n == 0 || text.p[text.n - 1] <= '9' || setting_duration(text, &ms) != OK)
        return false;
    buf_printf(out, "%.15g", (double)ms / 1000);
    return true;
}

bool percentage_to_json(struct span text, struct buf *out) {
    if (text.n == 0 || text.p[text.n - 1] != '%')
        return false;
    struct json *number = json_parse(span_of(text.p, text.n - 1), &(struct json_error){0});
    const bool is_number = json_is(number, JSON_INTEGER) || json_is(number, JSON_REAL);
    if (is_number)
        buf_printf(out, "%.15g", json_number(number) / 100);
    json_free(number);
    return is_number;
}

static bool add_as_number(struct span name, const struct json *v, struct buf *out) {
    return json_is(v, JSON_STRING) &&
           ((member_is_seconds(name) && seconds_to_json(json_string(v), out)) ||
            (member_is_share(name) && percentage_to_json(json_string(v), out)));
}

struct json *members_to_numbers(const struct json *object) {
    struct buf text = {.max = SIZE_MAX};
    buf_add_byte(&text, '{');
    for (size_t i = 0; i < json_count(object); i++) {
        json_add_name(json_name_at(object, i), &text);
        if (!add_as_number(json_name_at(object, i), json_member_at(object, i), &text))
            json_dump_exact(json_member_at(object, i), &text);
    }
    buf_add_byte(&text, '}');
    struct json *converted = json_parse_stored(buf_span(&text));
    buf_release(&text);
    return converted;
}
