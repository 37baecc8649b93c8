#include "cli/policy/policy_file.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/mem.h"
#include "cli/input.h"
#include "cli/policy/declared.h"
#include "cli/policy/keep_omitted.h"
#include "cli/policy/topology.h"
#include "cli/text.h"
#include "model/policy/protocol_settings.h"
#include "model/policy/sticky_members.h"
#include "model/policy/units.h"
#include "model/policy/value_advice.h"
#include "model/rabbitmq/rabbitmq_policy.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* -- types of values ------------------------------------------------------------------------- */

static enum yaml_type type_by_name(struct span name) {
    static const char *const switches[] = {
        "fair",        "rewind",     "expire_moved",   "error_queue",
        "error-queue", "incomplete", "retry_rejected", "protect",
        "copy",        "durable",    "auto_delete",    "internal",
        NULL};
    if (member_is_seconds(name))
        return YAML_SECONDS;
    if (member_is_share(name))
        return YAML_SHARE;
    if (member_is_bytes(name))
        return YAML_BYTES;
    return span_is_one_of(name, switches) ? YAML_SWITCH : YAML_ANY;
}

enum yaml_type policy_value_type(const struct span *path, size_t count) {
    static const char *const text_maps[] = {
        "headers", "labels", "push_attributes", "tags", "error_mapping", "queues", NULL};
    if (count == 0 || (count > 2 && span_equal_str(path[2], "arguments")))
        return YAML_ANY;
    if (count > 1 && span_is_one_of(path[count - 2], text_maps))
        return YAML_TEXT;
    const struct protocol_field *field = count == 3 ? protocol_field_find(path[1], path[2]) : NULL;
    return field != NULL && field->kind == JSON_BOOL ? YAML_SWITCH : type_by_name(path[count - 1]);
}

/* The first two names are the top-level key and the name of a queue, source or section. */
static enum yaml_type file_value_type(const struct span *path, size_t count) {
    if (count < 3)
        return YAML_ANY;
    if (span_equal_str(path[0], "queues"))
        return policy_value_type(path + 2, count - 2);
    if (count == 3)
        return type_by_name(path[2]);
    return span_equal_str(path[2], "options") ? YAML_TEXT : YAML_ANY;
}

/* -- reading --------------------------------------------------------------------------------- */

struct reading {
    const struct cli *cli;
    struct policy_file *file;
    bool has_mistakes;
};

static void print_error(const struct cli *cli, const struct policy_file *f, unsigned line,
                        const char *queue, const char *field, const char *message) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    if (queue != NULL) {
        text_escape(span_str(queue), TEXT_ONE_LINE, &text);
        buf_add_str(&text, ": ");
    }
    if (field[0] != '\0') {
        text_escape(span_str(field), TEXT_ONE_LINE, &text);
        buf_add_byte(&text, ' ');
    }
    text_escape(span_str(message), TEXT_ONE_LINE, &text);
    cli_error(cli, "%s:%u: %.*s", f->name, line, (int)text.n, (const char *)text.p);
    buf_release(&text);
}

static unsigned line_of(const struct policy_file *f, const char *queue, const char *field) {
    size_t queues = yaml_member(&f->yaml, 0, span_str("queues"));
    return yaml_line(&f->yaml, yaml_member(&f->yaml, queues, span_str(queue)), field);
}

void policy_file_error(const struct cli *cli, const struct policy_file *f, const char *queue,
                       const char *field, const char *message) {
    print_error(cli, f, line_of(f, queue, field), queue, field, message);
}

static void say(struct reading *r, unsigned line, const char *queue, const char *field,
                const char *message) {
    print_error(r->cli, r->file, line, queue, field, message);
    r->has_mistakes = true;
}

static void compile_entry(struct policy_entry *e, const struct json *policy,
                          struct field_errors *errors) {
    buf_clear(&e->memory);
    buf_clear(&e->stored_protocols);
    buf_clear(&e->amqp_arguments);
    e->policy = policy_from_json(policy, errors, &e->memory, &e->texts);
    protocol_settings_import(e->protocols, span_of(NULL, 0), &e->stored_protocols, errors);
    (void)rabbitmq_declaration_read(e->protocols, errors, &e->amqp_arguments,
                                    &(struct queue_declare){0});
}

static bool read_queue(void *ctx, const char *name, const struct json *v) {
    struct reading *r = ctx;
    struct policy_entry *e = &r->file->entries[r->file->count++];
    *e = (struct policy_entry){.queue = name, .given = json_is(v, JSON_NULL) ? NULL : v};
    buf_init(&e->memory, SIZE_MAX);
    buf_init(&e->stored_protocols, SIZE_MAX);
    buf_init(&e->amqp_arguments, SIZE_MAX);
    struct field_errors errors = {0};
    if (strlen(name) > LIMIT_QUEUE_NAME)
        say(r, line_of(r->file, name, ""), NULL, "", "the name of a queue has at most 255 bytes");
    if (e->given != NULL && !json_is(v, JSON_OBJECT)) {
        say(r, line_of(r->file, name, ""), name, "", "must be a mapping of policy settings");
        return true;
    }
    e->protocols = json_get(e->given, "protocols");
    compile_entry(e, e->given, &errors);
    for (const struct field_error *x = errors.items; x < errors.items + errors.count; x++) {
        const struct value_advice advice = value_advice_in(v, x->field, x->message, SPELLING_UNITS);
        char message[sizeof x->message + sizeof advice.text];
        snprintf(message, sizeof message, "%s%s", x->message, advice.text);
        say(r, line_of(r->file, name, x->field), name, x->field, message);
    }
    return true;
}

static bool check_top(void *ctx, const char *name, const struct json *v) {
    struct reading *r = ctx;

    size_t node = yaml_member(&r->file->yaml, 0, span_str(name));
    bool is_template = r->file->yaml.nodes[node].is_aliased || strncmp(name, "x-", 2) == 0;
    if (strcmp(name, "sources") == 0 && json_is(v, JSON_OBJECT))
        r->file->sources = v;
    else if (strcmp(name, "sources") == 0)
        say(r, r->file->yaml.nodes[node].line, NULL, name, "must map source names to definitions");
    else if (strcmp(name, "topology") == 0 && topology_is_valid(v))
        r->file->topology = v;
    else if (strcmp(name, "topology") == 0)
        say(r, r->file->yaml.nodes[node].line, NULL, name,
            "may contain only the lists vhosts, policies, exchanges, bindings, nixie_policies and nixie_bindings");
    else if (strcmp(name, "queues") != 0 && !is_template)
        say(r, r->file->yaml.nodes[node].line, NULL, name,
            "is not known: the only top-level keys are queues, sources and topology, "
            "and those beginning with x-");
    return true;
}

static int compare_to_entry(const void *queue, const void *entry) {
    const struct policy_entry *const *e = entry;
    return span_compare(*(const struct span *)queue, span_str((*e)->queue));
}

static int compare_entries(const void *left, const void *right) {
    const struct policy_entry *const *e = left;
    const struct span queue = span_str((*e)->queue);
    return compare_to_entry(&queue, right);
}

static void index_entries(struct policy_file *f) {
    f->by_name = mem_alloc((f->count + 1) * sizeof(void *));
    for (size_t i = 0; i < f->count; i++)
        f->by_name[i] = &f->entries[i];
    qsort(f->by_name, f->count, sizeof(void *), compare_entries);
}

static void read_all(struct reading *r) {
    const struct json *root = r->file->yaml.root, *queues = json_get(root, "queues");
    if (json_is(root, JSON_OBJECT))
        (void)json_each(root, check_top, r);
    if (queues == NULL && (r->file->sources != NULL || r->file->topology != NULL))
        return;
    if (!json_is(queues, JSON_OBJECT)) {
        say(r, yaml_line(&r->file->yaml, 0, "queues"), NULL, "queues",
            json_is(queues, JSON_ARRAY)
                ? "must map queue names to policies instead of being a list: write 'orders:' instead of '- name: orders'"
                : "is required: the names of queues, each with its policy");
        return;
    }
    r->file->entries = mem_alloc((json_count(queues) + 1) * sizeof *r->file->entries);
    (void)json_each(queues, read_queue, r);
}

int policy_file_read(const struct cli *cli, const char *path, struct policy_file *ret) {
    struct buf text;
    struct yaml_error error;
    struct reading r = {.cli = cli, .file = ret};
    *ret = (struct policy_file){.name = strcmp(path, "-") == 0 ? "standard input" : path};
    buf_init(&text, POLICY_FILE_BYTES_MAX + 1);
    int code = input_read_text(cli, path, POLICY_FILE_BYTES_MAX, &text);
    if (code < 0 && !yaml_read(buf_span(&text), file_value_type, &ret->yaml, &error))
        say(&r, error.line, NULL, "", error.text);
    else if (code < 0)
        read_all(&r);
    buf_release(&text);
    if (code < 0 && r.has_mistakes)
        code = CLI_FAILED;
    if (code >= 0)
        policy_file_release(ret);
    else
        index_entries(ret);
    return code;
}

void policy_file_release(struct policy_file *f) {
    for (size_t i = 0; i < f->count; i++) {
        json_free(f->entries[i].merged);
        json_free(f->entries[i].merged_protocols);
        buf_release(&f->entries[i].memory);
        buf_release(&f->entries[i].stored_protocols);
        buf_release(&f->entries[i].amqp_arguments);
    }
    free(f->entries);
    free(f->by_name);
    yaml_release(&f->yaml);
    *f = (struct policy_file){0};
}

const struct policy_entry *policy_file_find(const struct policy_file *f, struct span queue) {
    const struct policy_entry *const *found =
        bsearch(&queue, f->by_name, f->count, sizeof(void *), compare_to_entry);
    return found != NULL ? *found : NULL;
}

void policy_file_note_kept(const struct cli *cli, const char *name, const struct buf *members) {
    if (members->n > 0)
        cli_note(cli, "%s: --keep-omitted keeps %.*s, which the file omits", name, (int)members->n,
                 (const char *)members->p);
}

/* The compiled entry, with its defaults and without its secrets. */
static struct json *settings_of(const struct policy_entry *e) {
    struct buf text = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &text);
    policy_to_masked_json(&e->policy, &e->texts, &w);
    json_reopen(&text);
    buf_add_str(&text, ",\"protocols\":{");
    protocol_settings_export(buf_span(&e->stored_protocols), &text);
    buf_add_str(&text, "}}");
    struct json *settings = json_parse_stored(buf_span(&text));
    buf_release(&text);
    return settings;
}

/* A member that is missing from a mapping may have been deleted in order to reset it. */
static void note_kept(const struct cli *cli, const struct policy_entry *e,
                      const struct json *reset) {
    struct json *merged = settings_of(e);
    struct buf members = {.max = SIZE_MAX};
    for (size_t i = 0; i < json_count(e->given); i++) {
        const char *name = (const char *)json_name_at(e->given, i).p;
        keep_omitted_list(name, json_member_at(e->given, i), json_get(reset, name),
                          json_get(merged, name), &members);
    }
    policy_file_note_kept(cli, e->queue, &members);
    buf_release(&members);
    json_free(merged);
}

static size_t compile_merged(const struct cli *cli, const struct policy_file *f,
                             struct policy_entry *e) {
    struct field_errors errors = {0};
    compile_entry(e, e->merged, &errors);
    for (unsigned i = 0; i < errors.count; i++)
        policy_file_error(cli, f, e->queue, errors.items[i].field, errors.items[i].message);
    return errors.count;
}

size_t policy_file_keep_sticky(const struct cli *cli, const struct policy_file *f,
                               struct policy_entry *e, const struct json *present) {
    e->merged = sticky_members_keep(e->given, present);
    for (const char *const *name = STICKY_MEMBERS; *name != NULL; name++)
        if (json_get(e->merged, *name) != NULL && json_get(e->given, *name) == NULL)
            cli_note(cli, "%s: keeps its %s, which the file omits; `%s: null` removes it", e->queue,
                     *name, *name);
    return e->merged != NULL ? compile_merged(cli, f, e) : 0;
}

size_t policy_file_keep_omitted(const struct cli *cli, const struct policy_file *f,
                                struct policy_entry *e, const struct json *queue) {
    struct json *stored = declared_policy_of(queue), *reset = settings_of(e);
    e->merged = keep_omitted(e->given, stored);
    json_free(stored);
    if (json_is(e->protocols, JSON_OBJECT))
        e->protocols = e->merged_protocols =
            keep_omitted(e->protocols, json_get(queue, "protocols"));
    const size_t errors = compile_merged(cli, f, e);
    if (errors == 0)
        note_kept(cli, e, reset);
    json_free(reset);
    return errors;
}
