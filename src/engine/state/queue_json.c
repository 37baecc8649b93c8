#include "engine/state/queue_json.h"

#include "base/json_member.h"

void queue_json_begin_without(const struct record_queue *r, const char *member,
                              struct json_writer *w, struct buf *storage) {
    struct json *state = json_parse_stored(r->alert_state);
    json_writer_init(w, storage);
    json_begin(w, '{');
    for (size_t i = 0; i < json_count(state); i++) {
        if (span_equal_str(json_name_at(state, i), member))
            continue;
        member_put_name(w, json_name_at(state, i));
        json_put_value(w, json_member_at(state, i));
    }
    json_free(state);
}

void queue_json_finish(struct record_queue *r, struct json_writer *w, struct buf *storage) {
    json_end(w, '}');
    if (span_equal_str(buf_span(storage), "{}"))
        buf_clear(storage);
    r->alert_state = buf_span(storage);
}
