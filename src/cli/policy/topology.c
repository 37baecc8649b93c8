#include "cli/policy/topology.h"

#include "base/glob.h"
#include "base/mem.h"
#include "cli/policy/removals.h"
#include "cli/text.h"
#include "model/scope.h"

#include <stdio.h>
#include <stdlib.h>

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
    json_name(w, name);
    json_put_value(w, json_get(from, name));
}

static bool is_set_to(const struct json *object, const char *name, bool value) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_BOOL) && json_bool(v) == value;
}

bool topology_is_temporary(const struct json *declaration) {
    return is_set_to(declaration, "durable", false) || is_set_to(declaration, "exclusive", true) ||
           is_set_to(declaration, "auto_delete", true);
}

struct queue_name {
    struct span vhost, name;
};

static int compare_names(const void *left, const void *right) {
    const struct queue_name *a = left, *b = right;
    int order = span_compare(a->vhost, b->vhost);
    return order != 0 ? order : span_compare(a->name, b->name);
}

/* Returns their sorted names, which the caller frees. */
static struct queue_name *temporary_queues(const struct json *queues, size_t *ret_count) {
    struct queue_name *names = mem_alloc((json_count(queues) + 1) * sizeof *names);
    size_t n = 0;
    for (size_t i = 0; json_is(queues, JSON_ARRAY) && i < json_count(queues); i++) {
        const struct json *q = json_at(queues, i);
        if (topology_is_temporary(q))
            names[n++] = (struct queue_name){reply_text(q, "vhost"), reply_text(q, "name")};
    }
    qsort(names, n, sizeof *names, compare_names);
    *ret_count = n;
    return names;
}

static void put_permanent_bindings(struct json_writer *w, const struct json *from,
                                   const char *name) {
    const struct json *bindings = json_get(from, name);
    size_t count, kept = 0;
    struct queue_name *temporary = temporary_queues(json_get(from, "queues"), &count);
    for (size_t i = 0; json_is(bindings, JSON_ARRAY) && i < json_count(bindings); i++) {
        const struct json *b = json_at(bindings, i);
        const struct queue_name to = {reply_text(b, "vhost"), reply_text(b, "destination")};
        if (span_equal_str(reply_text(b, "destination_type"), "queue") &&
            bsearch(&to, temporary, count, sizeof to, compare_names) != NULL)
            continue;
        if (kept++ == 0) {
            json_name(w, name);
            json_begin(w, '[');
        }
        json_put_value(w, b);
    }
    if (kept > 0)
        json_end(w, ']');
    free(temporary);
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
    for (const struct section *s = sections; s->name != NULL; s++) {
        if (s->phase == TOPOLOGY_AFTER_QUEUES)
            put_permanent_bindings(&w, r->reply, s->name);
        else
            put_section(&w, r->reply, s->name);
    }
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
        if (!file->entries[i].will_be_created)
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
    (void)removals_report(r->cli, r->reply);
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
