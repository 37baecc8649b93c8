#include "cli/edit/patch_args.h"

#include "base/json.h"
#include "base/limits.h"
#include "cli/input.h"
#include "cli/shared/assignment.h"
#include "cli/text.h"
#include "model/fields.h"
#include "model/triage.h"

#include <string.h>
#include <strings.h>

enum { CHANGES_MAX = 32 }; /* the server's */

bool patch_args_given(const struct patch_args *args) {
    return args->removals.n + args->sets.n + args->headers.n > 0;
}

static void begin_change(struct json_writer *w, const char *op, const char *prefix,
                         struct span path) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    buf_add_str(&text, prefix);
    buf_add_span(&text, path);
    json_begin(w, '{');
    json_name(w, "op");
    json_put_str(w, op);
    json_name(w, "path");
    json_put_string(w, buf_span(&text));
    buf_release(&text);
}

/* Not a text that happens to be no JSON: it begins as only JSON does, or is nothing at all. */
static bool was_meant_as_json(struct span value) {
    return value.n == 0 || strchr("{[\"", value.p[0]) != NULL;
}

/* True, None and the like are texts here, which their writer may not expect. */
static void note_word(const struct cli *cli, struct span path, struct span value) {
    static const struct {
        const char *typed, *json;
    } words[] = {{"true", "true"}, {"false", "false"}, {"null", "null"}, {"none", "null"}};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (value.n == strlen(words[i].typed) &&
            strncasecmp((const char *)value.p, words[i].typed, value.n) == 0)
            cli_note(cli, "%.*s is set to the string \"%.*s\"; the JSON literal is %s", (int)path.n,
                     (const char *)path.p, (int)value.n, (const char *)value.p, words[i].json);
    }
}

static int add_set(const struct cli *cli, const char *item, struct json_writer *w) {
    struct span path, value;
    struct json_error error;
    if (!assignment_of_path(item, &path, &value))
        return cli_usage_error(cli, "--set %s: must be PATH=JSON or PATH=TEXT", item);
    struct json *v = json_parse(value, &error);
    json_free(v);
    if (v == NULL && error.is_json)
        return cli_usage_error(cli, "--set %s: %s", item, error.text);
    if (v == NULL && was_meant_as_json(value))
        return cli_usage_error(cli, "--set %s: %.*s is not JSON: %s (write a string as '\"text\"')",
                               item, (int)value.n, (const char *)value.p, error.text);
    if (v == NULL)
        note_word(cli, path, value);
    begin_change(w, "set", "", path);
    json_name(w, "value");
    if (v != NULL)
        json_put_raw(w, value);
    else
        json_put_string(w, value);
    json_end(w, '}');
    return -1;
}

static int add_header(const struct cli *cli, const char *item, struct json_writer *w) {
    struct span name, value;
    if (!assignment_of_header(item, &name, &value))
        return cli_usage_error(cli, "--header %s: must be NAME=VALUE", item);
    begin_change(w, "set", "header.", name);
    json_name(w, "value");
    json_put_string(w, value);
    json_end(w, '}');
    return -1;
}

static int add_removal(const struct cli *cli, const char *item, struct json_writer *w) {
    (void)cli;
    begin_change(w, "remove", "", span_str(item));
    json_end(w, '}');
    return -1;
}

/* By the rules that the server has, so that what is wrong is said of the option. */
static int check_change(const struct cli *cli, const char *option, const char *item,
                        struct span change) {
    struct field_errors errors = {.count = 0};
    struct json_error error;
    struct buf array;
    buf_init(&array, TEXT_BYTES_MAX);
    buf_add_byte(&array, '[');
    buf_add_span(&array, change);
    buf_add_byte(&array, ']');
    struct json *v = json_parse_foreign(buf_span(&array), &error);
    if (v != NULL)
        patch_check(v, "patch", &errors);
    json_free(v);
    buf_release(&array);
    if (v == NULL)
        return cli_usage_error(cli, "%s %s: %s", option, item, error.text);
    if (errors.count > 0)
        return cli_usage_error(cli, "%s %s: %s", option, item, errors.items[0].message);
    return -1;
}

static int add_all(const struct cli *cli, const char *option, const struct option_list *list,
                   int (*add)(const struct cli *cli, const char *item, struct json_writer *w),
                   struct json_writer *w) {
    int code = -1;
    for (size_t i = 0; i < list->n && code < 0; i++) {
        struct buf change;
        struct json_writer writer;
        buf_init(&change, TEXT_BYTES_MAX);
        json_writer_init(&writer, &change);
        code = input_check_text(cli, option, list->items[i], LIMIT_PATCH);
        if (code < 0)
            code = add(cli, list->items[i], &writer);
        if (code < 0)
            code = check_change(cli, option, list->items[i], buf_span(&change));
        if (code < 0)
            json_put_raw(w, buf_span(&change));
        buf_release(&change);
    }
    return code;
}

int patch_args_build(const struct patch_args *args, const struct cli *cli, struct buf *ret) {
    struct json_writer w;
    json_writer_init(&w, ret);
    json_begin(&w, '[');
    int code = add_all(cli, "--remove", &args->removals, add_removal, &w);
    if (code < 0)
        code = add_all(cli, "--set", &args->sets, add_set, &w);
    if (code < 0)
        code = add_all(cli, "--header", &args->headers, add_header, &w);
    json_end(&w, ']');
    if (code < 0 && args->removals.n + args->sets.n + args->headers.n > CHANGES_MAX)
        code = cli_usage_error(cli, "more than %d changes", CHANGES_MAX);
    if (code < 0 && ret->n > LIMIT_PATCH)
        code = cli_usage_error(cli, "the changes: longer than %d bytes", LIMIT_PATCH);
    return code;
}
