#include "cli/shared/topology.h"

#include "base/glob.h"
#include "cli/text.h"
#include "model/scope.h"

#include <stdio.h>

static const struct section {
    const char *name;
    enum topology_phase phase;
} sections[] = {
    {"vhosts", TOPOLOGY_BEFORE_QUEUES},
    {"policies", TOPOLOGY_BEFORE_QUEUES},
    {"nixie_policies", TOPOLOGY_BEFORE_QUEUES},
    {"exchanges", TOPOLOGY_BEFORE_QUEUES},
    {"bindings", TOPOLOGY_AFTER_QUEUES},
    {"nixie_bindings", TOPOLOGY_AFTER_QUEUES},
    {0},
};

static void put_section(struct json_writer *w, const struct json *from, const char *name) {
    if (json_count(json_get(from, name)) == 0)
        return;
    struct buf text = {.max = SIZE_MAX};
    json_dump(json_get(from, name), &text);
    json_name(w, name);
    json_put_raw(w, buf_span(&text));
    buf_release(&text);
}

int topology_dump(struct remote *r) {
    remote_begin(r);
    buf_add_str(&r->path, "/definitions");
    int code = remote_call(r, "GET", "topology");
    if (code >= 0)
        return code;
    struct buf text = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    for (const struct section *s = sections; s->name != NULL; s++)
        put_section(&w, r->reply, s->name);
    json_end(&w, '}');
    struct json *topology = json_parse(buf_span(&text), &(struct json_error){0});
    buf_clear(&text);
    buf_add_str(&text, "topology:\n");
    yaml_add_object(topology, 2, &text);
    (void)fwrite(text.p, 1, text.n, stdout);
    json_free(topology);
    buf_release(&text);
    return -1;
}

bool topology_is_valid(const struct json *topology) {
    size_t known = 0;
    for (const struct section *s = sections; s->name != NULL; s++)
        known += json_is(json_get(topology, s->name), JSON_ARRAY);
    return json_is(topology, JSON_OBJECT) && known == json_count(topology);
}

static void begin_import(struct remote *r, struct json_writer *w) {
    remote_begin(r);
    buf_add_str(&r->path, "/definitions");
    json_writer_init(w, &r->body);
    json_begin(w, '{');
}

/* The queues of a dry run are only placeholders, so their errors do not count. */
static int finish_import(struct remote *r, struct json_writer *w) {
    json_end(w, '}');
    int code = remote_call(r, "POST", "topology");
    const struct json *skipped = code < 0 ? json_get(r->reply, "not_carried") : NULL;
    for (size_t i = 0; json_is(skipped, JSON_ARRAY) && i < json_count(skipped); i++) {
        struct span what = reply_text(json_at(skipped, i), "what");
        struct span why = reply_text(json_at(skipped, i), "why");
        if (glob_match(span_str("queue *"), what))
            continue;
        struct buf line = {.max = SIZE_MAX};
        text_escape(what, TEXT_ONE_LINE, &line);
        buf_add_str(&line, ": ");
        text_escape(why, TEXT_ONE_LINE, &line);
        cli_error(r->cli, "topology: %.*s", (int)line.n, (const char *)line.p);
        buf_release(&line);
        if (!glob_match(span_str("* has no effect"), why)) /* such a policy is stored */
            code = CLI_FAILED;
    }
    return code;
}

/* Lets a dry run accept bindings to queues that the file has yet to create. */
static void put_placeholders(struct json_writer *w, const struct policy_file *file) {
    json_name(w, "queues");
    json_begin(w, '[');
    for (size_t i = 0; i < file->count; i++) {
        struct span vhost, name;
        uint8_t text[SCOPE_VHOST_BYTES];
        if (file->entries[i].exists)
            continue;
        scope_split(span_str(file->entries[i].queue), &vhost, &name);
        json_begin(w, '{');
        json_name(w, "vhost");
        json_put_string(w, scope_vhost_plain(vhost, text));
        json_name(w, "name");
        json_put_string(w, name);
        json_end(w, '}');
    }
    json_end(w, ']');
}

int topology_compare(struct remote *r, const struct policy_file *file, struct json_writer *w,
                     size_t *ret_count) {
    struct json_writer body;
    begin_import(r, &body);
    remote_query(r, "dry_run", "yes");
    put_placeholders(&body, file);
    for (const struct section *s = sections; s->name != NULL; s++)
        put_section(&body, file->topology, s->name);
    int code = finish_import(r, &body);
    if (code >= 0)
        return code;
    *ret_count = 0;
    for (const struct section *s = sections; s->name != NULL; s++) {
        const struct json *counts = json_get(r->reply, s->name);
        int64_t n = reply_number(counts, "made", 0) + reply_number(counts, "changed", 0);
        if (n > 0) {
            body_put_number(w, s->name, n);
            *ret_count += (size_t)n;
        }
    }
    return -1;
}

int topology_apply(struct remote *r, const struct policy_file *file, enum topology_phase phase,
                   const char *reason) {
    struct json_writer body;
    begin_import(r, &body);
    remote_query(r, "reason", reason);
    size_t empty_bytes = r->body.n;
    for (const struct section *s = sections; s->name != NULL; s++)
        if (s->phase == phase)
            put_section(&body, file->topology, s->name);
    return r->body.n > empty_bytes ? finish_import(r, &body) : -1;
}
