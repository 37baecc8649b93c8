#include "model/dialect/proposal.h"

#include "base/ascii.h"
#include "base/glob.h"
#include "model/dialect/table.h"

#include <stdio.h>

#define ERROR_FIELDS (1u << DIALECT_ERROR_CLASS | 1u << DIALECT_ERROR | 1u << DIALECT_TRACE)

/* Patterns are separated by '|', and apply to a name in lower case without its punctuation. */
#define IGNORED                                                                                    \
    "x*death*|nixie*|cloudpubsub*|deadletterreason|deadlettererrordescription|*reply*|*max*"
#define ORIGINALS "original*|payload|event|record|value|body|data|message"

/* The first match counts. */
static const struct rule {
    enum dialect_field field;
    bool is_number;
    const char *patterns;
} rules[] = {
    {DIALECT_TRACE, false, "*stack|*stacktrace|*traceback|*backtrace"},
    {DIALECT_ERROR_CLASS, false,
     "*err*type|*err*class|*err*name|*exception*type|*exception*class|*exception*name|*fqcn|*fail*type"},
    {DIALECT_ERROR, false,
     "*error|err|*exception|*reason|*cause|*failure|*err*message|*err*msg|*err*description|*exception*message|*fail*message"},
    {DIALECT_TOPIC, false, "*topic|*topicname|*queue|*queuename"},
    {DIALECT_PARTITION, true, "*partition|*partitionid"},
    {DIALECT_OFFSET, true, "*offset"},
    {DIALECT_TIMESTAMP, true, "*orig*timestamp|*source*timestamp"},
    {DIALECT_CONSUMER, false, "*group|*consumergroupid|*consumer|*subscription"},
    {DIALECT_ATTEMPTS, true, "*attempt|*attempts|*attemptcount|*retries|*retrycount"},
};

static bool matches(const char *patterns, struct span name) {
    uint8_t folded[PROPOSED_NAME_SIZE];
    size_t n = 0;
    if (name.n == 0 || name.n >= sizeof folded)
        return false;
    for (size_t i = 0; i < name.n; i++) {
        const uint8_t c = name.p[i], lower = c | 0x20;
        if (is_digit(c) || (lower >= 'a' && lower <= 'z'))
            folded[n++] = lower;
        else if (c != '_' && c != '.' && c != '-')
            return false;
    }
    for (struct span list = span_str(patterns), pattern; dialect_list_next(&list, '|', &pattern);)
        if (glob_match(pattern, span_of(folded, n)))
            return true;
    return false;
}

struct search {
    struct dialect_view view;
    struct dialect_proposal found;
    unsigned taken; /* fields that are known or found */
};

static void consider(struct search *s, struct span name, struct value value, bool is_in_body) {
    const struct rule *r = rules, *end = rules + sizeof rules / sizeof *rules;
    while (r < end && !matches(r->patterns, name))
        r++;
    if (r == end || s->taken & 1u << r->field || matches(IGNORED, name))
        return;
    const struct span text = r->is_number ? span_str("") : dialect_value_text(&s->view, value);
    if (r->is_number ? dialect_number(value, INT64_MAX) < 0
                     : text.n == 0 || span_equal(text, s->view.letter.origin->read_from))
        return;
    struct proposed_field *field = &s->found.fields[r->field];
    snprintf(field->name, sizeof field->name, "%.*s", (int)name.n, (const char *)name.p);
    field->is_in_body = is_in_body;
    s->taken |= 1u << r->field;
}

static void consider_members(struct search *s, const struct json *object, struct span parent) {
    for (size_t i = 0; json_is(object, JSON_OBJECT) && i < json_count(object); i++) {
        const struct span name = json_name_at(object, i);
        const struct json *member = json_member_at(object, i);
        char path[PROPOSED_NAME_SIZE];
        if (parent.n + name.n + 2 > sizeof path || memchr(name.p, '.', name.n) != NULL)
            continue;
        snprintf(path, sizeof path, "%.*s%s%s", (int)parent.n, (const char *)parent.p,
                 parent.n > 0 ? "." : "", (const char *)name.p);
        if (json_is(member, JSON_STRING))
            consider(s, span_str(path),
                     (struct value){.type = VALUE_STRING, .bytes = json_string(member)}, true);
        else if (json_is(member, JSON_INTEGER))
            consider(s, span_str(path),
                     (struct value){.type = VALUE_INT64, .integer = json_integer(member)}, true);
    }
}

/* A body is an envelope only if it has an error. Any other body is the application's message. */
static void consider_body(struct search *s) {
    const struct json *body = dialect_body(&s->view);
    const struct dialect_proposal before = s->found;
    const unsigned taken = s->taken;
    consider_members(s, body, span_str(""));
    for (size_t i = 0; json_is(body, JSON_OBJECT) && i < json_count(body); i++) {
        const struct span name = json_name_at(body, i);
        const struct json *member = json_member_at(body, i);
        if (!matches(ORIGINALS, name) ||
            matches("*topic|*partition|*offset|*timestamp|*key|*headers", name))
            consider_members(s, member, name);
        else if (s->found.unwrap[0] == '\0' || json_is(member, JSON_OBJECT))
            snprintf(s->found.unwrap, sizeof s->found.unwrap, "%s", (const char *)name.p);
    }
    if ((s->taken & ~taken & ERROR_FIELDS) == 0)
        s->found = before;
    if (s->view.letter.mapping->unwrap.n > 0)
        s->found.unwrap[0] = '\0';
}

void dialect_proposal_add(struct dialect_proposal *p, const struct dialect_letter *letter,
                          unsigned known) {
    struct search s = {.found = *p, .taken = known};
    for (enum dialect_field field = 0; field < DIALECT_MAPPED_COUNT; field++)
        if (p->fields[field].name[0] != '\0' ||
            letter->mapping->headers[field].n + letter->mapping->paths[field].n > 0)
            s.taken |= 1u << field;
    dialect_view_init(&s.view, letter);
    if (dialect_framework(&s.view) == NULL) {
        for (size_t i = 0; i < s.view.headers.count; i++)
            consider(&s, s.view.headers.items[i].name, s.view.headers.items[i].value, false);
        if ((s.taken & ERROR_FIELDS) == 0)
            consider_body(&s);
        *p = s.found;
    } else if (!s.view.dialect->is_stable) {
        p->experimental_dialect = s.view.dialect->name;
    }
    dialect_view_release(&s.view);
}
