#include "api/sources/previews.h"

#include "engine/masking.h"

#include <assert.h>

static void copy(struct json_writer *w, struct engine *e, struct span queue, const struct json *v) {
    if (json_is(v, JSON_ARRAY)) {
        json_begin(w, '[');
        for (size_t i = 0; i < json_count(v); i++)
            copy(w, e, queue, json_at(v, i));
        json_end(w, ']');
    } else if (json_is(v, JSON_OBJECT)) {
        json_begin(w, '{');
        for (size_t i = 0; i < json_count(v); i++) {
            const struct json *member = json_member_at(v, i);
            json_name(w, (const char *)json_name_at(v, i).p);
            if (span_equal_str(json_name_at(v, i), "value") && json_is(member, JSON_STRING)) {
                struct message_view m = {.queue = queue, .payload = json_string(member)};
                engine_mask(e, &m);
                json_put_string(w, m.payload);
            } else {
                copy(w, e, queue, member);
            }
        }
        json_end(w, '}');
    } else {
        json_put_raw(w, span_str("")); /* the separator */
        json_dump(v, w->out);
    }
}

void previews_write(struct json_writer *w, struct engine *e, struct span queue, struct span text) {
    struct json *json = json_parse_lossy(text, &(struct json_error){0});
    assert(json != NULL);
    copy(w, e, queue, json);
    json_free(json);
}
