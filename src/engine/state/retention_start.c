#include "engine/state/retention_start.h"

#include "base/json_member.h"
#include "engine/state/queue_json.h"

struct letter_place retention_start_get(const struct record_queue *r) {
    struct json *state = json_parse_stored(r->alert_state);
    const struct json *member = json_get(state, RETENTION_START_MEMBER);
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
    struct json_writer w;
    queue_json_begin_without(r, RETENTION_START_MEMBER, &w, storage);
    if (start.dead_seq != 0) {
        json_name(&w, RETENTION_START_MEMBER);
        json_begin(&w, '{');
        if (start.died_at != INT64_MIN) {
            json_name(&w, "died_at");
            json_put_i64(&w, start.died_at);
        }
        member_put_number(&w, "dead_seq", start.dead_seq);
        json_end(&w, '}');
    }
    queue_json_finish(r, &w, storage);
    r->legacy_retention_start = (struct letter_place){0};
}

struct retention_cut retention_cut_get(const struct record_queue *r) {
    struct json *state = json_parse_stored(r->alert_state);
    const struct json *member = json_get(state, RETENTION_CUT_MEMBER);
    const struct retention_cut cut = {member_integer(member, "at", 0),
                                      (uint64_t)member_integer(member, "next_id", 0)};
    json_free(state);
    return cut;
}

void retention_cut_set(struct record_queue *r, struct retention_cut cut, struct buf *storage) {
    struct json_writer w;
    queue_json_begin_without(r, RETENTION_CUT_MEMBER, &w, storage);
    if (cut.next_id != 0) {
        json_name(&w, RETENTION_CUT_MEMBER);
        json_begin(&w, '{');
        json_name(&w, "at");
        json_put_i64(&w, cut.at);
        member_put_number(&w, "next_id", cut.next_id);
        json_end(&w, '}');
    }
    queue_json_finish(r, &w, storage);
}
