#include "api/sources/action.h"

#include "base/mem.h"

#include <stdlib.h>

static void release(struct work *work) {
    free(((struct source_action *)work)->texts);
    free(work);
}

void source_action_begin(struct call *c, size_t size, const char *const names[],
                         void (*read)(struct source_action *a, const struct fields *f),
                         bool (*step)(struct work *w)) {
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    if (json && !json_is(json, JSON_OBJECT))
        field_error_add(f.errors, "", "body", "wrong_type", "must be an object");
    fields_known(&f, names);
    struct source_action *a = mem_alloc(size);
    a->work = (struct work){.step = step, .release = release};
    read(a, &f);
    struct span texts[3] = {c->queue, field_string(&f, "reason", LIMIT_AUDIT_REASON)};
    if (call_is_valid(c) && call_actor(c, &texts[2])) {
        a->texts = spans_keep(texts, 3);
        a->queue = texts[0];
        a->act = (struct act){.reason = texts[1], .actor = texts[2]};
        c->is_stateful = true;
        work_begin(c, &a->work);
    } else {
        release(&a->work);
    }
}
