#include "model/policy/sticky_members.h"

#include "base/json_member.h"
#include "base/json_merge.h"

const char *const STICKY_MEMBERS[] = {"mask", "push", NULL};

static void add_member(struct span name, const struct json *value, struct buf *out) {
    json_add_name(name, out);
    json_dump_exact(value, out);
}

struct json *sticky_members_keep(const struct json *document, const struct json *stored) {
    if (document != NULL && !json_is(document, JSON_OBJECT))
        return NULL;
    struct buf text = {.max = SIZE_MAX};
    buf_add_byte(&text, '{');
    for (const char *const *name = STICKY_MEMBERS; *name != NULL; name++)
        if (json_get(document, *name) == NULL && json_get(stored, *name) != NULL)
            add_member(span_str(*name), json_get(stored, *name), &text);
    struct json *kept = NULL;
    if (text.n > 1) {
        for (size_t i = 0; i < json_count(document); i++)
            add_member(json_name_at(document, i), json_member_at(document, i), &text);
        buf_add_byte(&text, '}');
        /* This fails only beyond the parser's limits, which no valid policy reaches. */
        kept = json_parse_stored(buf_span(&text));
    }
    buf_release(&text);
    return kept;
}
