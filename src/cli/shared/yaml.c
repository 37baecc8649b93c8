#include "cli/shared/yaml.h"

#include "base/glob.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/setting.h"
#include "cli/text.h"
#include "model/policy/units.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <yaml.h>

/* -- quoted text ----------------------------------------------------------------------------- */

enum { SURROGATE_PAIR_BYTES = 12 };

static size_t character_bytes(uint8_t first) {
    return first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
}

static void add_escape(struct span character, struct buf *out) {
    uint32_t code = character.p[0];
    if (character.n > 1)
        code &= 0xffU >> (character.n + 1);
    for (size_t i = 1; i < character.n; i++)
        code = code << 6 | (character.p[i] & 0x3fU);
    buf_printf(out, code <= 0xff ? "\\x%02x" : code <= 0xffff ? "\\u%04x" : "\\U%08x", code);
}

/* Neither harmful on a terminal nor refused in YAML. */
static bool is_printable(struct span character) {
    char text[16];
    struct buf escaped = {.p = (uint8_t *)text, .cap = sizeof text, .max = sizeof text};
    text_escape(character, TEXT_ONE_LINE, &escaped);
    bool is_noncharacter = character.n == 3 && character.p[0] == 0xef && character.p[1] == 0xbf &&
                           character.p[2] >= 0xbe;
    return !is_noncharacter && span_equal(buf_span(&escaped), character);
}

/* The value of an escape \uXXXX at this offset, or -1. */
static int64_t code_unit_at(struct span s, size_t at) {
    return at + 2 < s.n && s.p[at] == '\\' && s.p[at + 1] == 'u' ? number_hex_at(s, at + 2, 4) : -1;
}

/* The code point of an escaped surrogate pair at this offset, or 0. */
static uint32_t surrogate_pair_at(struct span s, size_t at) {
    const int64_t high = code_unit_at(s, at), low = code_unit_at(s, at + SURROGATE_PAIR_BYTES / 2);
    if (high < 0xd800 || high > 0xdbff || low < 0xdc00 || low > 0xdfff)
        return 0;
    return (uint32_t)(0x10000 + (high - 0xd800) * 0x400 + (low - 0xdc00));
}

/* `s` is a double-quoted scalar in valid UTF-8. */
static void respell_scalar(struct span s, struct buf *out) {
    bool is_escaped = false;
    for (size_t i = 0, n; i < s.n; i += n) {
        const uint32_t pair = is_escaped ? 0 : surrogate_pair_at(s, i);
        n = pair != 0 ? SURROGATE_PAIR_BYTES : character_bytes(s.p[i]);
        const struct span character = span_of(s.p + i, n);
        if (pair != 0)
            buf_printf(out, "\\U%08x", pair);
        else if (!is_escaped && s.p[i] >= 0x7f && !is_printable(character))
            add_escape(character, out);
        else
            buf_add_span(out, character);
        is_escaped = !is_escaped && pair == 0 && s.p[i] == '\\';
    }
}

/* Appends the text with JSON's strings in a form that libyaml reads correctly. It refuses escaped surrogate pairs and some
 * unescaped characters, and takes others for line breaks. Only a parser knows which text is double-quoted, so a copy is parsed
 * that has none of these, and in which every character is one byte. */
static void respell_strings(struct span text, struct buf *out) {
    uint8_t *ascii = mem_alloc(text.n + 1);
    for (size_t i = 0; i < text.n; i++) {
        const bool may_be_surrogate =
            i >= 2 && text.p[i - 2] == '\\' && text.p[i - 1] == 'u' && (text.p[i] | 0x20) == 'd';
        ascii[i] = text.p[i] >= 0x7f || may_be_surrogate ? 'a' : text.p[i];
    }
    yaml_parser_t parser;
    int is_ready = yaml_parser_initialize(&parser);
    assert(is_ready);
    yaml_parser_set_input_string(&parser, ascii, text.n);
    size_t copied = 0;
    yaml_event_t e;
    for (int depth = 0;
         depth <= YAML_DEPTH_MAX + 1 && yaml_parser_parse(&parser, &e) && e.type != YAML_NO_EVENT;
         yaml_event_delete(&e)) {
        depth += e.type == YAML_MAPPING_START_EVENT || e.type == YAML_SEQUENCE_START_EVENT;
        depth -= e.type == YAML_MAPPING_END_EVENT || e.type == YAML_SEQUENCE_END_EVENT;
        if (e.type != YAML_SCALAR_EVENT || e.data.scalar.style != YAML_DOUBLE_QUOTED_SCALAR_STYLE)
            continue;
        const struct span scalar =
            span_of(text.p + e.start_mark.index, e.end_mark.index - e.start_mark.index);
        if (!span_is_utf8(scalar))
            continue;
        buf_add(out, text.p + copied, e.start_mark.index - copied);
        respell_scalar(scalar, out);
        copied = e.end_mark.index;
    }
    (void)buf_reserve(out, 1); /* libyaml needs an address even for an empty text */
    if (copied < text.n)
        buf_add(out, text.p + copied, text.n - copied);
    yaml_parser_delete(&parser);
    free(ascii);
}

/* -- reading --------------------------------------------------------------------------------- */

/* Aliases may expand a document to this multiple of its size, within the bounds below. */
enum {
    EXPANSION_FACTOR = 200,
    EXPANDED_BYTES_MIN = 1024 * 1024,
    EXPANDED_BYTES_MAX = 256 * 1024 * 1024,
};

struct anchor {
    size_t name_at, name_bytes, node;
};

/* The text is first parsed into nodes, and these are then written as JSON. The JSON text has each value
 * on the line it had in the file, so that what the JSON parser finds wrong (a member given twice) has
 * the right line, too. */
struct reader {
    yaml_parser_t parser;
    struct span text;
    struct yaml *y;
    struct yaml_error *error;
    struct buf anchors; /* struct anchor, in document order */
    struct buf json;
    unsigned json_line;
    size_t merge_steps, work_max; /* the steps and the bytes of `json` count as work */
    yaml_type_at *type_at;
    struct span path[YAML_DEPTH_MAX + 1];
    size_t path_count;
};

static bool fail_at(struct reader *r, size_t line, const char *text) {
    r->error->line = (unsigned)line + 1;
    (void)snprintf(r->error->text, sizeof r->error->text, "%s", text);
    return false;
}

static struct span line_at(struct span text, size_t line) {
    for (; line > 0; line--) {
        const uint8_t *newline = text.n > 0 ? memchr(text.p, '\n', text.n) : NULL;
        size_t n = newline != NULL ? (size_t)(newline - text.p) + 1 : text.n;
        text = span_of(text.p + n, text.n - n);
    }
    const uint8_t *end = text.n > 0 ? memchr(text.p, '\n', text.n) : NULL;
    return end != NULL ? span_of(text.p, (size_t)(end - text.p)) : text;
}

static bool is_indented_by_tab(struct span line) {
    while (line.n > 0 && line.p[0] == ' ')
        line = span_of(line.p + 1, line.n - 1);
    return line.n > 0 && line.p[0] == '\t';
}

static bool has_no_break_space(struct span line) {
    return line.n > 0 && memmem(line.p, line.n, "\xc2\xa0", 2) != NULL;
}

/* The parser's words, or what cannot be seen there: a text that a no-break space makes of a member ends
 * in the line after it. */
static bool fail_to_parse(struct reader *r, size_t line, const char *problem) {
    if (is_indented_by_tab(line_at(r->text, line)))
        return fail_at(r, line, "indented by a tab: YAML requires spaces");
    if (glob_match(span_str("```*"), line_at(r->text, line)))
        return fail_at(r, line, "a Markdown code fence (```) is not YAML: remove the line");
    if (glob_match(span_str("*cron: *"), line_at(r->text, line)) &&
        !glob_match(span_str("*cron: \"*"), line_at(r->text, line)) &&
        !glob_match(span_str("*cron: '*"), line_at(r->text, line)))
        return fail_at(r, line, "is not valid YAML: put the cron expression in quotes");
    for (size_t before = 0; before <= 1 && before <= line; before++) {
        if (has_no_break_space(line_at(r->text, line - before)))
            return fail_at(
                r, line - before,
                "contains a no-break space (U+00A0), which YAML does not treat as whitespace");
    }
    return fail_at(r, line, problem != NULL ? problem : "no YAML");
}

/* The next event, which the caller deletes; false when the text is malformed. */
static bool next(struct reader *r, yaml_event_t *ret) {
    if (yaml_parser_parse(&r->parser, ret))
        return true;
    bool is_read = r->parser.error == YAML_READER_ERROR;
    size_t line = is_read ? r->parser.mark.line : r->parser.problem_mark.line;
    return fail_to_parse(r, line, r->parser.problem);
}

static struct span text_at(const struct yaml *y, size_t at, size_t bytes) {
    return bytes > 0 ? span_of(y->texts.p + at, bytes) : span_str("");
}

static struct span name_of(const struct yaml *y, size_t node) {
    return text_at(y, y->nodes[node].name_at, y->nodes[node].name_bytes);
}

/* Returns the offset of the copy. */
static uint32_t keep_text(struct yaml *y, struct span text) {
    buf_add_span(&y->texts, text);
    return (uint32_t)(y->texts.n - text.n);
}

static size_t add_node(struct yaml *y, size_t line) {
    if (y->count == y->room) {
        y->room = y->room > 0 ? 2 * y->room : 64;
        y->nodes = mem_grow(y->nodes, y->room * sizeof *y->nodes);
    }
    y->nodes[y->count] =
        (struct yaml_node){.line = (unsigned)line + 1, .target = (uint32_t)y->count};
    return y->count++;
}

static struct span scalar_text(const yaml_event_t *e) {
    return span_of(e->data.scalar.value, e->data.scalar.length);
}

/* Refuses a tag, and records an anchor. */
static bool read_properties(struct reader *r, const yaml_event_t *e, size_t node) {
    const yaml_char_t *anchor = NULL, *tag = NULL;
    if (e->type == YAML_SCALAR_EVENT) {
        anchor = e->data.scalar.anchor;
        tag = e->data.scalar.tag;
    } else if (e->type == YAML_SEQUENCE_START_EVENT) {
        anchor = e->data.sequence_start.anchor;
        tag = e->data.sequence_start.tag;
    } else if (e->type == YAML_MAPPING_START_EVENT) {
        anchor = e->data.mapping_start.anchor;
        tag = e->data.mapping_start.tag;
    }
    if (anchor != NULL) {
        struct span name = span_str((const char *)anchor);
        const struct anchor a = {keep_text(r->y, name), name.n, node};
        buf_add(&r->anchors, &a, sizeof a);
    }
    return tag == NULL || fail_at(r, e->start_mark.line, "tags (!) are not supported");
}

static bool read_alias(struct reader *r, const yaml_event_t *e, size_t node) {
    struct yaml *y = r->y;
    for (size_t at = r->anchors.n; at > 0; at -= sizeof(struct anchor)) {
        struct anchor a;
        memcpy(&a, r->anchors.p + at - sizeof a, sizeof a);
        if (!span_equal_str(text_at(y, a.name_at, a.name_bytes),
                            (const char *)e->data.alias.anchor))
            continue;
        if (y->nodes[a.node].end == 0)
            return fail_at(r, e->start_mark.line, "an alias (*) is inside its own anchor (&)");
        y->nodes[a.node].is_aliased = true;
        y->nodes[node].kind = YAML_ALIAS;
        y->nodes[node].target = (uint32_t)a.node;
        return true;
    }
    return fail_at(r, e->start_mark.line,
                   "an alias (*) has no earlier anchor (&); quote text that begins with *");
}

static bool read_value(struct reader *r, const yaml_event_t *e, size_t node, unsigned depth);

static bool read_member(struct reader *r, const yaml_event_t *key, size_t node, unsigned depth) {
    if (key->type != YAML_SCALAR_EVENT)
        return fail_at(r, key->start_mark.line, "a name must be text");
    if (key->data.scalar.tag != NULL || key->data.scalar.anchor != NULL)
        return fail_at(r, key->start_mark.line, "a name cannot have a tag (!) or an anchor (&)");
    struct span name = scalar_text(key);
    if (name.n == 0 || memchr(name.p, '\0', name.n) != NULL)
        return fail_at(r, key->start_mark.line, "a name is empty or contains a NUL");
    struct yaml_node *n = &r->y->nodes[node];
    n->name_at = keep_text(r->y, name);
    n->name_bytes = (uint32_t)name.n;
    n->is_merge = key->data.scalar.style == YAML_PLAIN_SCALAR_STYLE && span_equal_str(name, "<<");
    yaml_event_t e;
    if (!next(r, &e))
        return false;
    bool is_good = read_value(r, &e, node, depth);
    yaml_event_delete(&e);
    return is_good;
}

static bool read_children(struct reader *r, bool is_mapping, unsigned depth) {
    for (;;) {
        yaml_event_t e;
        if (!next(r, &e))
            return false;
        bool is_end = e.type == YAML_MAPPING_END_EVENT || e.type == YAML_SEQUENCE_END_EVENT;
        bool is_good = is_end || (is_mapping ? read_member : read_value)(
                                     r, &e, add_node(r->y, e.start_mark.line), depth + 1);
        yaml_event_delete(&e);
        if (is_end || !is_good)
            return is_good;
    }
}

static bool read_value(struct reader *r, const yaml_event_t *e, size_t node, unsigned depth) {
    if (depth > YAML_DEPTH_MAX)
        return fail_at(r, e->start_mark.line, "nested too deeply");
    if (!read_properties(r, e, node))
        return false;
    struct yaml_node *n = &r->y->nodes[node];
    bool is_good = true;
    if (e->type == YAML_ALIAS_EVENT) {
        is_good = read_alias(r, e, node);
    } else if (e->type == YAML_SCALAR_EVENT) {
        n->is_plain = e->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
        n->text_at = keep_text(r->y, scalar_text(e));
        n->text_bytes = (uint32_t)e->data.scalar.length;
    } else {
        n->kind = e->type == YAML_MAPPING_START_EVENT ? YAML_MAPPING : YAML_SEQUENCE;
        is_good = read_children(r, n->kind == YAML_MAPPING, depth);
    }
    r->y->nodes[node].end = (uint32_t)r->y->count;
    return is_good;
}

/* Passes over the event that must come; false when another does. */
static bool skip(struct reader *r, yaml_event_type_t type, const char *otherwise) {
    yaml_event_t e;
    if (!next(r, &e))
        return false;
    bool is_it = e.type == type || fail_at(r, e.start_mark.line, otherwise);
    yaml_event_delete(&e);
    return is_it;
}

static bool read_document(struct reader *r) {
    yaml_event_t e;
    if (!skip(r, YAML_STREAM_START_EVENT, "no YAML") ||
        !skip(r, YAML_DOCUMENT_START_EVENT, "the document is empty") || !next(r, &e))
        return false;
    bool is_good = read_value(r, &e, add_node(r->y, e.start_mark.line), 0);
    yaml_event_delete(&e);
    return is_good && skip(r, YAML_DOCUMENT_END_EVENT, "no YAML") &&
           skip(r, YAML_STREAM_END_EVENT, "a second document is not allowed");
}

/* -- converting to JSON ---------------------------------------------------------------------- */

static bool is_any_of(struct span s, const char *const names[]) {
    for (; *names != NULL; names++) {
        if (span_equal_str(s, *names))
            return true;
    }
    return false;
}

/* What a plain scalar is when it is no text: JSON for it, or empty. */
static struct span plain_json(struct span s) {
    static const char *const nulls[] = {"", "~", "null", "Null", "NULL", NULL};
    static const char *const trues[] = {"true", "True", "TRUE", NULL};
    static const char *const falses[] = {"false", "False", "FALSE", NULL};
    if (is_any_of(s, nulls))
        return span_str("null");
    if (is_any_of(s, trues))
        return span_str("true");
    if (is_any_of(s, falses))
        return span_str("false");
    bool may_be_number = (s.p[0] >= '0' && s.p[0] <= '9') || s.p[0] == '-';
    struct json_error ignored;
    struct json *v = may_be_number ? json_parse(s, &ignored) : NULL;
    bool is_number = json_is(v, JSON_INTEGER) || json_is(v, JSON_REAL);
    json_free(v);
    return is_number ? s : span_str("");
}

static void add_string(struct buf *out, struct span text) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_put_string(&w, text);
}

/* Returns false, and appends nothing, if the scalar is no alternative spelling of the type. */
static bool add_typed(struct buf *out, enum yaml_type type, struct span text, bool is_plain) {
    char string[32];
    int64_t number;
    if (type == YAML_SECONDS)
        return seconds_to_json(text, out);
    if (type == YAML_SHARE)
        return percentage_to_json(text, out);
    if (text.n == 0 || text.n >= sizeof string || text.p[text.n - 1] <= '9')
        return false;
    (void)snprintf(string, sizeof string, "%.*s", (int)text.n, (const char *)text.p);
    if (type == YAML_SWITCH && is_plain && setting_switch(text) >= 0)
        buf_add_str(out, setting_switch(text) ? "true" : "false");
    else if (type == YAML_BYTES && setting_number(string, true, 0, INT64_MAX, &number))
        buf_printf(out, "%lld", (long long)number);
    else
        return false;
    return true;
}

static void convert_scalar(struct reader *r, const struct yaml_node *n) {
    struct span text = text_at(r->y, n->text_at, n->text_bytes);
    struct span json = n->is_plain ? plain_json(text) : span_str("");
    enum yaml_type type = r->type_at != NULL ? r->type_at(r->path, r->path_count) : YAML_ANY;
    if (json.n > 0 && (type != YAML_TEXT || span_equal_str(json, "null")))
        buf_add_span(&r->json, json);
    else if (!add_typed(&r->json, type, text, n->is_plain))
        add_string(&r->json, text);
}

static bool check_limits(struct reader *r, size_t node, unsigned depth) {
    if (depth > YAML_DEPTH_MAX)
        return fail_at(r, r->y->nodes[node].line - 1, "nested too deeply");
    return r->json.n + r->merge_steps <= r->work_max ||
           fail_at(r, r->json_line, "aliases (*) expand to too much data");
}

struct members {
    size_t *nodes;
    size_t count, room;
};

/* Appends the members of a mapping whose names are not yet taken: its own, then those that it merges. */
static bool collect_members(struct reader *r, size_t node, unsigned depth, struct members *m) {
    const struct yaml_node *nodes = r->y->nodes;
    const size_t mapping = nodes[node].target, earlier = m->count;
    if (!check_limits(r, node, depth))
        return false;
    if (nodes[mapping].kind != YAML_MAPPING)
        return fail_at(r, nodes[node].line - 1, "<< must merge a mapping or a list of mappings");
    r->merge_steps++;
    for (size_t i = mapping + 1; i < nodes[mapping].end; i = nodes[i].end) {
        size_t k = 0;
        while (k < earlier && !span_equal(name_of(r->y, m->nodes[k]), name_of(r->y, i)))
            k++;
        r->merge_steps += 1 + k / 16; /* a comparison costs much less than writing a byte of JSON */
        if (!check_limits(r, i, depth))
            return false;
        if (nodes[i].is_merge || k < earlier)
            continue;
        if (m->count == m->room) {
            m->room = m->room > 0 ? 2 * m->room : 32;
            m->nodes = mem_grow(m->nodes, m->room * sizeof *m->nodes);
        }
        m->nodes[m->count++] = i;
    }
    for (size_t i = mapping + 1; i < nodes[mapping].end; i = nodes[i].end) {
        const size_t value = nodes[i].target;
        const bool is_list = nodes[value].kind == YAML_SEQUENCE;
        const size_t end = nodes[is_list ? value : i].end;
        for (size_t k = is_list ? value + 1 : i; nodes[i].is_merge && k < end; k = nodes[k].end) {
            if (!collect_members(r, k, depth + 1, m))
                return false;
        }
    }
    return true;
}

static void go_to_line(struct reader *r, size_t node) {
    for (; r->json_line + 1 < r->y->nodes[node].line; r->json_line++)
        buf_add_byte(&r->json, '\n');
}

static bool convert(struct reader *r, size_t node, unsigned depth);

static bool convert_mapping(struct reader *r, size_t node, unsigned depth) {
    struct members m = {0};
    bool is_good = collect_members(r, node, 0, &m);
    buf_add_byte(&r->json, '{');
    for (size_t i = 0; is_good && i < m.count; i++) {
        buf_add_str(&r->json, i > 0 ? "," : "");
        go_to_line(r, m.nodes[i]);
        add_string(&r->json, name_of(r->y, m.nodes[i]));
        buf_add_byte(&r->json, ':');
        r->path[r->path_count++] = name_of(r->y, m.nodes[i]);
        is_good = convert(r, m.nodes[i], depth + 1);
        r->path_count--;
    }
    buf_add_byte(&r->json, '}');
    free(m.nodes);
    return is_good;
}

static bool convert(struct reader *r, size_t node, unsigned depth) {
    const struct yaml_node *nodes = r->y->nodes;
    go_to_line(r, node);
    if (!check_limits(r, node, depth))
        return false;
    node = nodes[node].target;
    if (nodes[node].kind == YAML_MAPPING)
        return convert_mapping(r, node, depth);
    if (nodes[node].kind == YAML_SCALAR) {
        convert_scalar(r, &nodes[node]);
        return true;
    }
    buf_add_byte(&r->json, '[');
    for (size_t i = node + 1; i < nodes[node].end; i = nodes[i].end) {
        buf_add_str(&r->json, i > node + 1 ? "," : "");
        if (!convert(r, i, depth + 1))
            return false;
    }
    buf_add_byte(&r->json, ']');
    return true;
}

static bool convert_document(struct reader *r) {
    struct json_error error;
    r->work_max = EXPANDED_BYTES_MIN + EXPANSION_FACTOR * r->text.n;
    if (r->work_max > EXPANDED_BYTES_MAX)
        r->work_max = EXPANDED_BYTES_MAX;
    if (!convert(r, 0, 0))
        return false;
    r->y->root = json_parse(buf_span(&r->json), &error);
    return r->y->root != NULL || fail_at(r, (size_t)error.line - 1, error.text);
}

bool yaml_read(struct span text, yaml_type_at *type_at, struct yaml *ret,
               struct yaml_error *ret_error) {
    struct reader r = {.text = text, .y = ret, .error = ret_error, .type_at = type_at};
    int is_ready = yaml_parser_initialize(&r.parser);
    assert(is_ready);
    *ret = (struct yaml){0};
    buf_init(&ret->texts, SIZE_MAX);
    buf_init(&r.anchors, SIZE_MAX);
    buf_init(&r.json, SIZE_MAX);
    yaml_parser_set_encoding(&r.parser, YAML_UTF8_ENCODING);
    struct buf respelled = {.max = SIZE_MAX};
    respell_strings(text, &respelled);
    yaml_parser_set_input_string(&r.parser, respelled.p, respelled.n);
    bool is_good = read_document(&r) && convert_document(&r);
    yaml_parser_delete(&r.parser);
    buf_release(&respelled);
    buf_release(&r.anchors);
    buf_release(&r.json);
    if (!is_good)
        yaml_release(ret);
    return is_good;
}

void yaml_release(struct yaml *y) {
    json_free(y->root);
    free(y->nodes);
    buf_release(&y->texts);
    *y = (struct yaml){0};
}

/* -- lines ----------------------------------------------------------------------------------- */

size_t yaml_member(const struct yaml *y, size_t node, struct span name) {
    const struct yaml_node *nodes = y->nodes;
    const size_t parent = nodes[node].target;
    for (size_t i = parent + 1; i < nodes[parent].end; i = nodes[i].end) {
        if (!nodes[i].is_merge && span_equal(name_of(y, i), name))
            return i;
    }
    return node;
}

static size_t element(const struct yaml *y, size_t node, size_t index) {
    const size_t parent = y->nodes[node].target;
    for (size_t i = parent + 1; i < y->nodes[parent].end; i = y->nodes[i].end) {
        if (index-- == 0)
            return i;
    }
    return node;
}

unsigned yaml_line(const struct yaml *y, size_t node, const char *field) {
    while (*field != '\0') {
        size_t n = strcspn(field, ".[");
        size_t whole = yaml_member(y, node, span_str(field)); /* a name that holds a dot */
        if (whole != node)
            return y->nodes[whole].line;
        size_t below = n > 0 ? yaml_member(y, node, span_of(field, n))
                             : element(y, node, (size_t)strtoul(field + 1, NULL, 10));
        if (below == node)
            break;
        node = below;
        field += n > 0 ? n : strcspn(field, "]") + 1;
        field += *field == '.';
    }
    return y->nodes[node].line;
}

/* -- writing --------------------------------------------------------------------------------- */

/* Needs no quotes: begins with a letter, and is nothing else in any version of YAML. */
static bool is_plain_text(struct span s) {
    static const char *const words[] = {"null", "true", "false", "yes", "no",
                                        "on",   "off",  "y",     "n",   NULL};
    if (s.n == 0 || s.n > 64)
        return false;
    for (size_t i = 0; i < s.n; i++) {
        uint8_t c = s.p[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        if (!is_letter && (i == 0 || c == '\0' || strchr("0123456789_-./", c) == NULL))
            return false;
    }
    for (size_t w = 0; words[w] != NULL; w++) {
        if (s.n == strlen(words[w]) && strncasecmp((const char *)s.p, words[w], s.n) == 0)
            return false;
    }
    return true;
}

void yaml_add_text(struct span text, struct buf *out) {
    if (is_plain_text(text)) {
        buf_add_span(out, text);
        return;
    }
    buf_add_byte(out, '"');
    for (size_t i = 0; i < text.n;) {
        struct span character = span_of(text.p + i, character_bytes(text.p[i]));
        if (text.p[i] == '"' || text.p[i] == '\\')
            buf_printf(out, "\\%c", text.p[i]);
        else if (is_printable(character))
            buf_add_span(out, character);
        else
            add_escape(character, out);
        i += character.n;
    }
    buf_add_byte(out, '"');
}

struct block {
    unsigned indent;
    bool is_inline; /* the first line is begun already */
    struct buf *out;
};

static void add_value(const struct json *v, unsigned indent, struct buf *out);

static bool add_member(void *ctx, const char *name, const struct json *v) {
    struct block *b = ctx;
    buf_printf(b->out, "%*s", b->is_inline ? 0 : (int)b->indent, "");
    b->is_inline = false;
    yaml_add_text(span_str(name), b->out);
    buf_add_byte(b->out, ':');
    add_value(v, b->indent, b->out);
    return true;
}

static bool is_block(const struct json *v) {
    return (json_is(v, JSON_OBJECT) || json_is(v, JSON_ARRAY)) && json_count(v) > 0;
}

/* A sequence on one line. */
static void add_flow(const struct json *list, struct buf *out) {
    buf_add_str(out, " [");
    for (size_t i = 0; i < json_count(list); i++) {
        if (i > 0)
            buf_add_str(out, ", ");
        if (json_is(json_at(list, i), JSON_STRING))
            yaml_add_text(json_string(json_at(list, i)), out);
        else
            json_dump(json_at(list, i), out);
    }
    buf_add_str(out, "]\n");
}

static void add_blocks(const struct json *list, unsigned indent, struct buf *out) {
    buf_add_byte(out, '\n');
    for (size_t i = 0; i < json_count(list); i++) {
        const struct json *v = json_at(list, i);
        buf_printf(out, "%*s-", (int)indent, "");
        if (json_is(v, JSON_OBJECT) && json_count(v) > 0) {
            struct block b = {.indent = indent + 2, .is_inline = true, .out = out};
            buf_add_byte(out, ' ');
            (void)json_each(v, add_member, &b);
        } else {
            add_value(v, indent, out);
        }
    }
}

/* What follows "name:", with its newline. */
static void add_value(const struct json *v, unsigned indent, struct buf *out) {
    bool has_blocks = false;
    for (size_t i = 0; json_is(v, JSON_ARRAY) && i < json_count(v); i++)
        has_blocks |= is_block(json_at(v, i));
    if (has_blocks) {
        add_blocks(v, indent + 2, out);
    } else if (json_is(v, JSON_ARRAY)) {
        add_flow(v, out);
    } else if (is_block(v)) {
        buf_add_byte(out, '\n');
        yaml_add_object(v, indent + 2, out);
    } else {
        buf_add_byte(out, ' ');
        if (json_is(v, JSON_STRING))
            yaml_add_text(json_string(v), out);
        else
            json_dump(v, out);
        buf_add_byte(out, '\n');
    }
}

void yaml_add_object(const struct json *object, unsigned indent, struct buf *out) {
    struct block b = {.indent = indent, .out = out};
    (void)json_each(object, add_member, &b);
}
