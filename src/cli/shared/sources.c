#include "cli/shared/sources.h"

#include "cli/shared/yaml.h"
#include "cli/text.h"
#include "model/source_record.h"

#include <stdio.h>

void remote_begin_source(struct remote *r, const char *name) {
    remote_begin(r);
    buf_add_str(&r->path, "/sources/");
    text_add_segment(name, &r->path);
}

struct json *source_definition_of(const struct json *source) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    source_members_write(source, &text);
    struct json *definition = json_parse(buf_span(&text), &(struct json_error){0});
    buf_release(&text);
    return definition;
}

int source_put(struct remote *r, const char *name, const struct json *definition, bool is_dry_run,
               const char *reason) {
    remote_begin_source(r, name);
    remote_query(r, "probe", "false");
    remote_query(r, "dry_run", is_dry_run ? "true" : NULL);
    remote_query(r, "reason", reason);
    json_dump(definition, &r->body);
    r->spelling = SPELLING_UNITS;
    return remote_call(r, "PUT", name);
}

static bool is_selected(struct span name, char **queues) {
    for (char **queue = queues; *queue != NULL; queue++)
        if (span_equal_str(name, *queue))
            return true;
    return queues[0] == NULL;
}

int sources_dump(struct remote *r, char **queues) {
    remote_begin(r);
    buf_add_str(&r->path, "/sources");
    remote_run(r, "GET", 0);
    if (r->status == 403) /* not an administrator */
        return -1;
    int code = remote_check(r, NULL);
    const struct json *sources = json_get(r->reply, "sources");
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    for (size_t i = 0; json_is(sources, JSON_ARRAY) && i < json_count(sources); i++) {
        struct span name = reply_text(json_at(sources, i), "name");
        if (!is_selected(name, queues))
            continue;
        buf_add_str(&text, text.n == 0 ? "sources:\n  " : "  ");
        yaml_add_text(name, &text);
        buf_add_str(&text, ":\n");
        struct json *definition = source_definition_of(json_at(sources, i));
        yaml_add_object(definition, 4, &text);
        json_free(definition);
    }
    if (text.n > 0)
        (void)fwrite(text.p, 1, text.n, stdout);
    buf_release(&text);
    return code;
}
