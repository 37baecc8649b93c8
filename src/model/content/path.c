#include "model/content/path.h"

#include "base/ascii.h"
#include "base/glob.h"
#include "base/mem.h"
#include "base/number.h"

#include <stdlib.h>

enum {
    EXPANSION_MAX = 2,  /* of a quoted name, when \xNN is rewritten for the JSON parser */
    DEPTH_MAX = 2048,   /* the JSON parser's limit, here also across embedded documents */
    DISTINCT_NAMES = 8, /* matching members of one object that are checked for a later duplicate */
};

static const char MALFORMED[] = "not a path: expected names separated by dots, \"quoted\" if they "
                                "contain a dot or a quote, at most 64";
static const char MISQUOTED[] = "only \"...\" around a whole name quotes it";

static bool starts_with(struct span text, const char *prefix) {
    size_t n = strlen(prefix);
    return text.n >= n && memcmp(text.p, prefix, n) == 0;
}

static bool contains(struct span text, const char *part) {
    return text.n > 0 && memmem(text.p, text.n, part, strlen(part)) != NULL;
}

static struct span drop(struct span text, size_t n) {
    return span_of(text.p + n, text.n - n);
}

/* -- parsing --------------------------------------------------------------------------------- */

/* Decodes the quoted name at the start of `text` in place, and returns its length with the quotes; 0 if it
 * is malformed. Filters write a control character as \xNN, so that is accepted too. */
static size_t read_quoted(uint8_t *text, size_t n, struct span *ret_name) {
    struct buf json = {.max = EXPANSION_MAX * n + 1};
    size_t at = 0;
    do {
        buf_add_byte(&json, text[at]);
        if (text[at++] != '\\' || at == n)
            continue;
        if (text[at] == 'x')
            buf_add_str(&json, "u00");
        else
            buf_add_byte(&json, text[at]);
        at++;
    } while (at < n && text[at] != '"');
    buf_add_byte(&json, '"');
    struct json *v = at < n ? json_parse(buf_span(&json), &(struct json_error){0}) : NULL;
    const bool is_valid = v != NULL && memchr(json_string(v).p, '\0', json_string(v).n) == NULL;
    if (is_valid)
        *ret_name = span_of(memcpy(text, json_string(v).p, json_string(v).n), json_string(v).n);
    json_free(v);
    buf_release(&json);
    return is_valid ? at + 1 : 0;
}

/* The steps point into `text`, which is overwritten where it is quoted. */
static bool read_steps(struct path *p, uint8_t *text, size_t n) {
    for (size_t at = 0; at < n && p->count < PATH_STEPS_MAX; at++) {
        struct path_step *step = &p->steps[p->count++];
        size_t length = 0;
        step->is_quoted = text[at] == '"';
        if (step->is_quoted) {
            length = read_quoted(text + at, n - at, &step->name);
        } else {
            while (at + length < n && text[at + length] != '.' && text[at + length] != '"')
                length++;
            step->name = span_of(text + at, length);
        }
        at += length;
        if (length == 0 || at == n || text[at] != '.')
            return length > 0 && at == n;
    }
    return false;
}

struct path *path_parse(struct span text, const char **ret_error) {
    const bool is_header = starts_with(text, "header.");
    if (!is_header && !starts_with(text, "payload.") && !span_equal_str(text, "payload")) {
        *ret_error = "a path begins with \"payload.\" or \"header.\"";
        return NULL;
    }
    const bool is_whole = span_equal_str(text, "payload");
    const struct span rest =
        drop(text, is_whole ? text.n : strlen(is_header ? "header." : "payload."));
    size_t steps_max = 1;
    for (size_t i = 0; i < rest.n && steps_max < PATH_STEPS_MAX; i++)
        steps_max += rest.p[i] == '.';
    struct path *p = mem_alloc(sizeof *p + steps_max * sizeof *p->steps + rest.n);
    p->root = is_header ? PATH_HEADER : PATH_PAYLOAD;
    uint8_t *copy = memcpy(p->steps + steps_max, rest.p, rest.n);
    bool is_valid = is_whole || (rest.n > 0 && span_is_utf8(rest) && !memchr(rest.p, '\0', rest.n));
    if (is_valid && !is_whole && !read_steps(p, copy, rest.n)) {
        is_valid = is_header; /* a header can have any name, such as "a..b" */
        p->count = 1;
        p->steps[0] = (struct path_step){.name = span_of(memcpy(copy, rest.p, rest.n), rest.n)};
    }
    if (!is_valid) {
        free(p);
        *ret_error = MALFORMED;
        return NULL;
    }
    return p;
}

const char *path_check(struct span text) {
    const char *error = NULL;
    struct path *p = path_parse(text, &error);
    if (p != NULL && p->count == 0)
        error = "must name a value: payload.PATH";
    free(p);
    return error;
}

/* -- likely mistakes ------------------------------------------------------------------------- */

/* Removes surrounding white space, unless the name has nothing else. */
static struct span trim(struct span name) {
    static const char *const spaces[] = {" ", "\t", "\r", "\n", "\u00a0", "\u200b", "\ufeff"};
    struct span rest = name;
    for (size_t before = 0; before != rest.n;) {
        before = rest.n;
        for (size_t i = 0; i < sizeof spaces / sizeof *spaces; i++) {
            const size_t n = strlen(spaces[i]);
            if (starts_with(rest, spaces[i]))
                rest = drop(rest, n);
            if (rest.n >= n && starts_with(drop(rest, rest.n - n), spaces[i]))
                rest.n -= n;
        }
    }
    return rest.n > 0 ? rest : name;
}

struct path *path_trim(const struct path *p) {
    struct buf text = {.max = SIZE_MAX};
    bool is_changed = false;
    buf_add_str(&text, p->root == PATH_HEADER ? "header" : "payload");
    for (const struct path_step *step = p->steps; step < p->steps + p->count; step++) {
        buf_add_byte(&text, '.');
        if (step->is_quoted) {
            struct json_writer w;
            json_writer_init(&w, &text);
            json_put_string(&w, step->name);
        } else {
            const struct span name = trim(step->name);
            buf_add_span(&text, name);
            is_changed |= name.n < step->name.n;
        }
    }
    const char *error;
    struct path *trimmed = is_changed ? path_parse(buf_span(&text), &error) : NULL;
    buf_release(&text);
    return trimmed;
}

const char *path_check_quotes(const struct path *p) {
    for (const struct path_step *step = p->steps; step < p->steps + p->count; step++) {
        const struct span name = trim(step->name);
        if (!step->is_quoted && (name.p[0] == '"' || name.p[name.n - 1] == '"'))
            return MISQUOTED;
    }
    return NULL;
}

/* "[0]", "[*]" or "[]", as other path languages write an index. */
static bool has_bracket_index(struct span name) {
    for (size_t i = 0; i < name.n; i++) {
        if (name.p[i] != '[')
            continue;
        size_t end = i + 1;
        while (end < name.n && (is_digit(name.p[end]) || name.p[end] == '*'))
            end++;
        if (end < name.n && name.p[end] == ']')
            return true;
    }
    return false;
}

/* A name with one of these is almost always a mistake, and would silently match nothing. */
static const char *check_unquoted(struct span name) {
    static const char *const quotes[] = {"'", "`", "\u201c", "\u201d", "\u201e", "\u2018"};
    if (has_bracket_index(name))
        return "write an index as a name, without brackets: items.0.sku, or items.sku for all items";
    for (size_t i = 0; i < sizeof quotes / sizeof *quotes; i++)
        if (starts_with(name, quotes[i]))
            return MISQUOTED;
    if (contains(name, ",payload") || contains(name, ", payload") || contains(name, ",header") ||
        contains(name, ", header"))
        return "several paths are separate entries";
    return NULL;
}

const char *path_check_mask(struct span text) {
    const char *error = NULL;
    struct path *p = path_parse(text, &error);
    if (p == NULL)
        return error;
    error = path_check_quotes(p);
    for (size_t i = 0; i < p->count && error == NULL; i++)
        error = p->steps[i].is_quoted ? NULL : check_unquoted(trim(p->steps[i].name));
    free(p);
    return error;
}

/* -- matching -------------------------------------------------------------------------------- */

static bool is_word_step(const struct path_step *step, const char *word) {
    return !step->is_quoted && span_equal_str(step->name, word);
}

/* Adds the position after `matched` steps. A "**" that is not the last step may match no level at all. */
static void reach(const struct path *p, size_t matched, struct path_state *state) {
    for (; matched < p->count; matched++) {
        state->open |= UINT64_C(1) << matched;
        if (!is_word_step(&p->steps[matched], "**") || matched + 1 == p->count)
            return;
    }
    state->is_match = true;
}

struct path_state path_begin(const struct path *p) {
    struct path_state state = {.is_root = true};
    reach(p, 0, &state);
    return state;
}

/* Unquoted steps in a row also match one name that contains the dots between them. */
static void enter_member(const struct path *p, size_t i, struct span name,
                         struct path_state *next) {
    const struct path_step *step = &p->steps[i];
    if (step->is_quoted ? span_equal(step->name, name) : glob_match(step->name, name))
        reach(p, i + 1, next);
    if (step->is_quoted || i + 1 == p->count || memchr(name.p, '.', name.n) == NULL)
        return;
    for (size_t last = i + 1; last < p->count && !p->steps[last].is_quoted; last++) {
        const struct span tail = p->steps[last].name;
        if (glob_match(span_of(step->name.p, (size_t)(tail.p + tail.n - step->name.p)), name))
            reach(p, last + 1, next);
    }
}

static bool read_index(struct span name, uint64_t *ret) {
    while (name.n > 1 && name.p[0] == '0')
        name = drop(name, 1);
    return number_parse(name, UINT64_MAX, ret);
}

bool path_is_celery_body(const struct json *root) {
    return json_is(root, JSON_ARRAY) && json_count(root) == 3 &&
           json_is(json_at(root, 0), JSON_ARRAY) && json_is(json_at(root, 1), JSON_OBJECT) &&
           (json_is(json_at(root, 2), JSON_OBJECT) || json_is(json_at(root, 2), JSON_NULL));
}

/* With PATH_ANY_INDEX the item's type decides, so removing another item cannot change the result. */
static bool is_celery_part(const struct path_step *step, const struct json *root, size_t i,
                           enum path_mode mode) {
    const bool is_args = span_equal_str(step->name, "args");
    if (!is_args && !span_equal_str(step->name, "kwargs"))
        return false;
    return mode == PATH_ANY_INDEX ? json_is(json_at(root, i), is_args ? JSON_ARRAY : JSON_OBJECT)
                                  : path_is_celery_body(root) && i == (is_args ? 0 : 1);
}

struct path_state path_enter(const struct path *p, struct path_state at,
                             const struct json *container, size_t i, enum path_mode mode) {
    struct path_state next = {0};
    for (uint64_t open = at.open; open != 0; open &= open - 1) {
        const size_t s = (size_t)__builtin_ctzll(open);
        const struct path_step *step = &p->steps[s];
        uint64_t index;
        if (is_word_step(step, "**")) {
            reach(p, s, &next);
            reach(p, s + 1, &next);
        } else if (json_is(container, JSON_OBJECT)) {
            enter_member(p, s, json_name_at(container, i), &next);
            if (at.is_root && span_equal_str(json_name_at(container, i), PATH_LAMBDA_EVENT))
                reach(p, s, &next);
        } else if (read_index(step->name, &index)) {
            if (index == i || mode == PATH_ANY_INDEX)
                reach(p, s + 1, &next);
        } else if (is_word_step(step, "*")) {
            reach(p, s + 1, &next);
        } else {
            reach(p, s, &next); /* a name applies to every item */
            if (at.is_root && s == 0 && is_celery_part(step, container, i, mode))
                reach(p, 1, &next);
        }
    }
    return next;
}

/* -- visiting -------------------------------------------------------------------------------- */

struct visitor {
    const struct path *path;
    bool (*f)(void *ctx, enum path_visit visit, const struct json *value);
    void *ctx;
    unsigned depth, embedded;
};

static bool visit(struct visitor *v, const struct json *value, struct path_state at);

static bool visit_string(struct visitor *v, const struct json *string, struct path_state at) {
    struct json *inner =
        v->embedded < PATH_EMBEDDED_MAX ? json_parse_container(json_string(string)) : NULL;
    if (inner == NULL)
        return v->f(v->ctx, PATH_VISIT_STRING, string);
    v->embedded++;
    bool goes_on = visit(v, inner, (struct path_state){.open = at.open, .is_root = at.is_root});
    v->embedded--;
    json_free(inner);
    return goes_on;
}

static bool visit(struct visitor *v, const struct json *value, struct path_state at) {
    if (at.is_match && !v->f(v->ctx, PATH_VISIT_MATCH, value))
        return false;
    if (at.open == 0 || v->depth == DEPTH_MAX)
        return true;
    if (json_is(value, JSON_STRING))
        return visit_string(v, value, at);
    const bool is_object = json_is(value, JSON_OBJECT);
    bool goes_on = true;
    v->depth++;
    for (size_t i = 0, checked = 0, n = json_count(value); i < n && goes_on; i++) {
        const struct path_state next = path_enter(v->path, at, value, i, PATH_EXACT);
        if (next.open == 0 && !next.is_match)
            continue;
        const struct json *item = json_item(value, i);
        if (is_object && checked++ < DISTINCT_NAMES &&
            json_get(value, (const char *)json_name_at(value, i).p) != item)
            continue; /* of members with one name, the last counts */
        goes_on = visit(v, item, next);
    }
    v->depth--;
    return goes_on;
}

bool path_each(const struct path *p, const struct json *root,
               bool (*f)(void *ctx, enum path_visit visit, const struct json *value), void *ctx) {
    return root == NULL ||
           visit(&(struct visitor){.path = p, .f = f, .ctx = ctx}, root, path_begin(p));
}
