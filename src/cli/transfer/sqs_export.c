#include "cli/transfer/sqs_export.h"

#include "base/encoding.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "cli/shared/yaml.h"
#include "model/arn.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HOW                                                                                        \
    "; 'aws sqs get-queue-attributes --attribute-names All --output json' prints the expected format"

struct reader {
    struct sqs_export *e;
    struct sqs_export_error *error;
    unsigned line; /* of what is read, from 0 */
};

static bool fail(struct reader *r, unsigned line, const char *text) {
    r->error->line = line;
    (void)snprintf(r->error->text, sizeof r->error->text, "%s", text);
    return false;
}

/* -- what a value says ----------------------------------------------------------------------- */

static void keep(struct sqs_export *e, struct json *tree) {
    if (e->tree_count == e->tree_room) {
        e->tree_room = e->tree_room > 0 ? 2 * e->tree_room : 16;
        e->trees = mem_grow(e->trees, e->tree_room * sizeof *e->trees);
    }
    e->trees[e->tree_count++] = tree;
}

/* The policy is JSON in a text. */
static struct span find_target(struct sqs_export *e, const struct json *attributes) {
    struct json_error ignored;
    struct span policy = member_text(attributes, "RedrivePolicy"), name;
    struct json *tree = policy.n > 0 ? json_parse_foreign(policy, &ignored) : NULL;
    if (tree == NULL)
        return span_of(NULL, 0);
    keep(e, tree);
    return queue_of_arn(member_text(tree, "deadLetterTargetArn"), &name) ? name : span_of(NULL, 0);
}

static bool add_queue(struct reader *r, const struct json *v) {
    const struct json *attributes = json_get(v, "Attributes");
    struct sqs_queue q = {.attributes = json_is(attributes, JSON_OBJECT) ? attributes : v};
    q.arn = member_text(q.attributes, "QueueArn");
    if (!json_is(v, JSON_OBJECT) || (q.arn.n == 0 && attributes == NULL))
        return fail(r, r->line + 1, "has no attributes of a queue" HOW);
    if (!queue_of_arn(q.arn, &q.name))
        return fail(r, r->line + 1, "has no QueueArn, which names the queue" HOW);
    q.target = find_target(r->e, q.attributes);
    if (r->e->count == r->e->room) {
        r->e->room = r->e->room > 0 ? 2 * r->e->room : 16;
        r->e->queues = mem_grow(r->e->queues, r->e->room * sizeof *r->e->queues);
    }
    r->e->queues[r->e->count++] = q;
    return true;
}

/* One queue, or a list of them. */
static bool add_tree(struct reader *r, struct json *tree) {
    keep(r->e, tree);
    if (!json_is(tree, JSON_ARRAY))
        return add_queue(r, tree);
    for (size_t i = 0; i < json_count(tree); i++) {
        if (!add_queue(r, json_at(tree, i)))
            return false;
    }
    return true;
}

/* -- one value after another ----------------------------------------------------------------- */

static void pass(struct reader *r, struct span *text, size_t n) {
    if (n == 0)
        return;
    for (size_t i = 0; i < n; i++)
        r->line += text->p[i] == '\n';
    *text = span_of(text->p + n, text->n - n);
}

/* There is none at the end. */
static void pass_white(struct reader *r, struct span *text) {
    pass(r, text, text->n - encoding_trim(*text).n);
}

/* How far the first object or list goes: to the bracket that closes it, or to the end. */
static size_t json_bytes(struct span text) {
    size_t depth = 0;
    bool is_in_text = false;
    for (size_t i = 0; i < text.n; i++) {
        uint8_t c = text.p[i];
        if (c == '"')
            is_in_text = !is_in_text;
        else if (is_in_text)
            i += c == '\\';
        else if (c == '{' || c == '[')
            depth++;
        else if ((c == '}' || c == ']') && --depth == 0)
            return i + 1;
    }
    return text.n;
}

static bool read_json(struct reader *r, struct span text) {
    struct json_error error;
    do {
        size_t n = text.p[0] == '{' || text.p[0] == '[' ? json_bytes(text) : text.n;
        struct json *tree = json_parse_foreign(span_of(text.p, n), &error);
        if (tree == NULL)
            return fail(r, r->line + (unsigned)error.line, error.text);
        if (!add_tree(r, tree))
            return false;
        pass(r, &text, n);
        pass_white(r, &text);
    } while (text.n > 0);
    return true;
}

/* How far the first document goes: to a line that begins the next one. */
static size_t yaml_bytes(struct span text) {
    for (size_t i = 1; i < text.n; i++) {
        struct span line = span_of(text.p + i, text.n - i);
        if (text.p[i - 1] == '\n' &&
            (span_starts_with(line, "Attributes:") || span_starts_with(line, "---")))
            return i;
    }
    return text.n;
}

static void pass_mark(struct reader *r, struct span *text) {
    const uint8_t *end = span_starts_with(*text, "---") ? memchr(text->p, '\n', text->n) : NULL;
    if (end != NULL)
        pass(r, text, (size_t)(end + 1 - text->p));
}

static bool read_yaml(struct reader *r, struct span text) {
    do {
        pass_mark(r, &text);
        struct yaml yaml;
        struct yaml_error error;
        size_t n = yaml_bytes(text);
        if (!yaml_read(span_of(text.p, n), NULL, &yaml, &error))
            return fail(r, r->line + error.line, error.text);
        struct json *tree = yaml.root;
        yaml.root = NULL;
        yaml_release(&yaml);
        if (!add_tree(r, tree))
            return false;
        pass(r, &text, n);
        pass_white(r, &text);
    } while (text.n > 0);
    return true;
}

bool sqs_export_read(struct sqs_export *e, struct span text, struct sqs_export_error *ret_error) {
    struct reader r = {.e = e, .error = ret_error};
    struct span trimmed = encoding_trim(text);
    text = span_of(text.p, trimmed.n > 0 ? (size_t)(trimmed.p - text.p) + trimmed.n : 0);
    pass_white(&r, &text);
    if (text.n == 0)
        return fail(&r, 0, "is empty" HOW);
    if (span_starts_with(text, "ATTRIBUTES\t"))
        return fail(&r, 0, "was printed with --output text, which leaves out the names" HOW);
    if (span_starts_with(text, "-----"))
        return fail(&r, 0, "was printed with --output table" HOW);
    return text.p[0] == '{' || text.p[0] == '[' ? read_json(&r, text) : read_yaml(&r, text);
}

void sqs_export_release(struct sqs_export *e) {
    for (size_t i = 0; i < e->tree_count; i++)
        json_free(e->trees[i]);
    free(e->trees);
    free(e->queues);
    *e = (struct sqs_export){0};
}
