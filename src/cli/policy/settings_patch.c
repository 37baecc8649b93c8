#include "cli/policy/settings_patch.h"

#include "base/json_merge.h"
#include "cli/input.h"
#include "cli/policy/policy_file.h"
#include "cli/shared/assignment.h"

#include <string.h>

/* Appends "a.b" and its value as a YAML document with one level per name. */
static void add_document(struct span path, struct span value, struct buf *out) {
    for (int depth = 1;; depth++) {
        const uint8_t *dot = depth < YAML_DEPTH_MAX ? memchr(path.p, '.', path.n) : NULL;
        size_t n = dot ? (size_t)(dot - path.p) : path.n;
        yaml_add_text(span_of(path.p, n), out);
        if (dot == NULL)
            break;
        buf_printf(out, ":\n%*s", depth, "");
        path = span_of(dot + 1, path.n - n - 1);
    }
    buf_add_str(out, ": ");
    /* Text such as "#billing" or "@ann" would be a comment or an error in YAML. */
    bool is_text = false;
    for (size_t i = 0; i < value.n && !strchr("[{\"'", value.p[0]); i++)
        is_text |= strchr("#@:*&!%|>`\n", value.p[i]) != NULL;
    if (is_text)
        yaml_add_text(value, out);
    else
        buf_add_span(out, value);
}

/* Like a merge patch, but nulls are kept for the server. */
static void combine(const struct json *earlier, const struct json *later, struct buf *out) {
    if (!json_is(earlier, JSON_OBJECT) || !json_is(later, JSON_OBJECT)) {
        json_dump_exact(later ? later : earlier, out);
        return;
    }
    buf_add_byte(out, '{');
    for (size_t i = 0; i < json_count(earlier); i++) {
        struct span name = json_name_at(earlier, i);
        json_add_name(name, out);
        combine(json_member_at(earlier, i), json_get(later, (const char *)name.p), out);
    }
    for (size_t i = 0; i < json_count(later); i++) {
        struct span name = json_name_at(later, i);
        if (json_get(earlier, (const char *)name.p) == NULL) {
            json_add_name(name, out);
            json_dump_exact(json_member_at(later, i), out);
        }
    }
    buf_add_byte(out, '}');
}

bool settings_patch_add(struct span path, struct span value, struct buf *patch,
                        struct yaml_error *ret_error) {
    struct buf text;
    struct yaml yaml;
    buf_init(&text, SIZE_MAX);
    add_document(path, value, &text);
    bool is_valid = yaml_read(buf_span(&text), policy_value_type, &yaml, ret_error);
    buf_release(&text);
    if (!is_valid)
        return false;
    struct json *earlier = json_parse(buf_span(patch), &(struct json_error){0});
    buf_clear(patch);
    combine(earlier, yaml.root, patch);
    json_free(earlier);
    yaml_release(&yaml);
    return true;
}

static int add_item(const struct cli *cli, const char *item, struct buf *patch) {
    struct span path, value;
    if (!assignment_of_path(item, &path, &value) || path.n == 0 || value.n == 0)
        return cli_usage_error(cli, "--set %s: expected NAME=VALUE, or NAME=null for the default",
                               item);
    struct yaml_error error;
    return settings_patch_add(path, value, patch, &error)
               ? -1
               : cli_usage_error(cli, "--set %s: %s", item, error.text);
}

int settings_patch_build(const struct cli *cli, const struct option_list *items, struct buf *out) {
    int code = -1;
    buf_add_str(out, "{}");
    for (size_t i = 0; i < items->n && code < 0; i++) {
        code = input_check_text(cli, "set", items->items[i], LIMIT_POLICY_TEXT);
        if (code < 0)
            code = add_item(cli, items->items[i], out);
    }
    return code;
}
