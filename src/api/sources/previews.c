#include "api/sources/previews.h"

#include "engine/masking.h"
#include "model/content/mask.h"

#include <assert.h>

/* A value that is hidden whole may have been truncated, so the key may repeat a part that is unknown here. */
static struct message_view mask_record(struct engine *e, struct span queue,
                                       const struct json *record) {
    const struct json *key = json_get(record, "key");
    struct message_view m = {.queue = queue, .payload = json_string(json_get(record, "value"))};
    if (json_is(key, JSON_STRING))
        m.key = json_string(key);
    engine_mask(e, &m);
    if (m.is_masked && m.key.n > 0 && span_equal_str(m.payload, MASK_PLACEHOLDER))
        m.key = m.payload;
    return m;
}

static void copy(struct json_writer *w, struct engine *e, struct span queue, const struct json *v) {
    if (json_is(v, JSON_ARRAY)) {
        json_begin(w, '[');
        for (size_t i = 0; i < json_count(v); i++)
            copy(w, e, queue, json_at(v, i));
        json_end(w, ']');
    } else if (json_is(v, JSON_OBJECT)) {
        const bool is_record = json_is(json_get(v, "value"), JSON_STRING);
        json_begin(w, '{');
        for (size_t i = 0; i < json_count(v); i++) {
            const struct json *member = json_member_at(v, i);
            json_name(w, (const char *)json_name_at(v, i).p);
            const bool is_key = span_equal_str(json_name_at(v, i), "key");
            if (is_record && json_is(member, JSON_STRING) &&
                (is_key || span_equal_str(json_name_at(v, i), "value"))) {
                const struct message_view m = mask_record(e, queue, v);
                json_put_string(w, is_key ? m.key : m.payload);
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
