#include "engine/state/retention_start.h"

#include "base/json_member.h"

#define MEMBER "retention_start"

struct letter_place retention_start_get(const struct record_queue *r) {
    struct json *state = json_parse_stored(r->alert_state);
    const struct json *member = json_get(state, MEMBER);
    const struct letter_place legacy = r->legacy_retention_start;
    const struct letter_place start = {member_integer(member, "died_at", INT64_MIN),
                                       (uint64_t)member_integer(member, "dead_seq", 0)};
    json_free(state);
    /* A node of release 0.5 that takes over does not see the member, and adds a later start. */
    const bool is_first =
        start.dead_seq != 0 && (legacy.dead_seq == 0 || start.died_at <= legacy.died_at);
    return is_first ? start : legacy;
}

void retention_start_set(struct record_queue *r, struct letter_place start, struct buf *storage) {
    struct json *state = json_parse_stored(r->alert_state);
    struct json_writer w;
    json_writer_init(&w, storage);
    json_begin(&w, '{');
    for (size_t i = 0; i < json_count(state); i++) {
        if (span_equal_str(json_name_at(state, i), MEMBER))
            continue;
        member_put_name(&w, json_name_at(state, i));
        json_put_value(&w, json_member_at(state, i));
    }
    json_free(state);
    if (start.dead_seq != 0) {
        json_name(&w, MEMBER);
        json_begin(&w, '{');
        if (start.died_at != INT64_MIN) {
            json_name(&w, "died_at");
            json_put_i64(&w, start.died_at);
        }
        member_put_number(&w, "dead_seq", start.dead_seq);
        json_end(&w, '}');
    }
    json_end(&w, '}');
    if (span_equal_str(buf_span(storage), "{}"))
        buf_clear(storage);
    r->alert_state = buf_span(storage);
    r->legacy_retention_start = (struct letter_place){0};
}
