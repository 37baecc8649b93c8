#include "diagnosis/fingerprint/issue_list.h"

#include "base/ascii.h"
#include "base/encoding.h"
#include "model/dialect/text.h"

enum { DEPTH_MAX = 16 }; /* of nested objects */

/* The TypeScript library begins the further lines of a message with ">". */
#define PADDING " \t\r\n>"

struct reader {
    struct span rest;
    void (*visit)(void *ctx, const struct issue *issue);
    void *ctx;
};

static bool is_one_of(uint8_t c, const char *set) {
    return c != 0 && strchr(set, c) != NULL;
}

static struct span without_trailing(struct span text, const char *set) {
    while (text.n > 0 && is_one_of(text.p[text.n - 1], set))
        text.n--;
    return text;
}

/* -- lists of objects: JSON, or Python's literals ---------------------------------------------- */

static bool is_string(struct span token) {
    return token.n >= 2 && is_one_of(token.p[0], "\"'");
}

static struct span unquote(struct span token) {
    return is_string(token) ? span_of(token.p + 1, token.n - 2) : token;
}

/* Removes a string with its quotes, a run of letters and digits, or one other byte. The result is empty at the end. */
static struct span take_token(struct span *rest) {
    while (rest->n > 0 && is_one_of(rest->p[0], PADDING))
        *rest = text_skip(*rest, 1);
    if (rest->n == 0)
        return *rest;
    const uint8_t first = rest->p[0];
    size_t n = 1;
    if (is_one_of(first, "\"'")) {
        while (n < rest->n && rest->p[n] != first)
            n += rest->p[n] == '\\' ? 2 : 1;
        n++;
    }
    while (is_word(first) && n < rest->n && is_word(rest->p[n]))
        n++;
    const struct span token = span_of(rest->p, n <= rest->n ? n : 0);
    *rest = text_skip(*rest, n <= rest->n ? n : rest->n);
    return token;
}

/* Removes the items of an array and its closing bracket. The pointer is NULL if the text ends first. */
static struct span take_items(struct span *rest) {
    const uint8_t *start = rest->p;
    for (struct span token; (token = take_token(rest)).n > 0;)
        if (is_one_of(token.p[0], "])"))
            return span_of(start, (size_t)(token.p - start));
    return (struct span){0};
}

static bool is_named(struct span name, const char *zod, const char *pydantic) {
    return span_equal_str(name, zod) || span_equal_str(name, pydantic);
}

/* False if the object is no issue. */
static bool visit_object(struct reader *r, struct issue issue, struct span unknown_keys) {
    if (issue.code.n == 0 || issue.path.text.p == NULL || issue.message.p == NULL)
        return false;
    struct issue_path keys = {PATH_ARRAY, unknown_keys};
    if (keys.text.n == 0)
        r->visit(r->ctx, &issue);
    while (issue_path_next(&keys, &issue.unknown_key))
        r->visit(r->ctx, &issue);
    return true;
}

/* Continues after the opening brace, and returns true for an issue. The issue of a union contains those of each member: in an array
 * with Zod 4, and in an object without a code with Zod 3. */
static bool read_object(struct reader *r, unsigned depth, unsigned option) {
    struct issue issue = {.path.syntax = PATH_ARRAY, .option = option};
    struct span unknown_keys = {0}, name = {0}, previous = {0};
    unsigned inner_option = 1;
    for (struct span token; (token = take_token(&r->rest)).n > 0; previous = token) {
        const bool is_array = is_one_of(token.p[0], "[(");
        if (token.p[0] == '}')
            return visit_object(r, issue, unknown_keys);
        if (token.p[0] == '{' && depth < DEPTH_MAX)
            inner_option += !read_object(r, depth + 1, issue.code.n > 0 ? inner_option : option);
        else if (token.p[0] == ']')
            inner_option++;
        else if (is_array && is_named(name, "path", "loc"))
            issue.path.text = take_items(&r->rest);
        else if (is_array && span_equal_str(name, "keys"))
            unknown_keys = take_items(&r->rest);
        else if (is_string(token) && is_named(name, "message", "msg"))
            issue.message = unquote(token);
        else if (is_string(token) && (span_equal_str(name, "code") ||
                                      (span_equal_str(name, "type") && issue.code.n == 0)))
            issue.code = unquote(token); /* Zod has both members */
        name = token.p[0] == ':' ? unquote(previous) : (struct span){0};
    }
    return false;
}

static void read_objects(struct reader *r) {
    for (struct span token; (token = take_token(&r->rest)).n > 0 && token.p[0] != ']';)
        if (token.p[0] == '{')
            (void)read_object(r, 1, 0);
}

/* -- pydantic's text --------------------------------------------------------------------------- */

/* lines.0.quantity                                     lines -> 0 -> quantity
 *   Field required [type=missing, input_value={}]        field required (type=value_error.missing)
 *     For further information visit ... */
struct text_format {
    enum path_syntax syntax;
    const char *before_code, *end;
};

static const struct text_format pydantic_1 = {PATH_ARROWS, " (type=", ")"},
                                pydantic_2 = {PATH_DOTTED, " [type=", "]"};

static struct span take_line(struct span *rest) {
    const struct span line = text_before(*rest, "\n");
    *rest = text_after(*rest, "\n");
    return without_trailing(line, "\r");
}

/* After a cut, a path could meet the code of another issue. */
static struct span before_omission(struct span text) {
    return text_before(text_before(text_before(text, " ... "), "\t... "), "\n...");
}

static bool read_text_issue(struct reader *r, const struct text_format *format) {
    struct issue issue = {.path.syntax = format->syntax};
    if (!span_starts_with(r->rest, " ")) /* an issue of the whole model has no path */
        issue.path.text = take_line(&r->rest);
    if (!span_starts_with(r->rest, "  "))
        return false;
    issue.message = encoding_trim(text_before(r->rest, format->before_code));
    r->rest = text_after(r->rest, format->before_code);
    issue.code = span_of(r->rest.p, 0);
    while (issue.code.n < r->rest.n && !is_one_of(r->rest.p[issue.code.n], ",;])"))
        issue.code.n++;
    if (issue.code.n == 0 || issue.code.n == r->rest.n)
        return false;
    r->visit(r->ctx, &issue);
    while (r->rest.n > 0 && !span_ends_with(take_line(&r->rest), format->end))
        continue; /* the input can have several lines */
    if (span_starts_with(r->rest, "    "))
        (void)take_line(&r->rest);
    return true;
}

static void read_text_issues(struct reader *r) {
    r->rest = before_omission(r->rest);
    const bool is_version_2 = text_contains(r->rest, pydantic_2.before_code);
    while (read_text_issue(r, is_version_2 ? &pydantic_2 : &pydantic_1))
        continue;
}

/* -- the list ---------------------------------------------------------------------------------- */

struct issue_list issue_list_read(struct span message,
                                  void (*visit)(void *ctx, const struct issue *issue), void *ctx) {
    const struct span counted = text_before(message, " validation error");
    struct reader r = {text_skip(message, counted.n), visit, ctx};
    struct issue_list list = {.prefix = without_trailing(counted, "0123456789")};
    if (r.rest.n > 0 && list.prefix.n < counted.n) {
        list.model = text_after(take_line(&r.rest), " for ");
        if (list.model.n > 0)
            read_text_issues(&r);
        else
            read_objects(&r);
        return list;
    }
    const struct span opening = without_trailing(text_before(message, "{"), PADDING);
    if (opening.n == message.n || !span_ends_with(opening, "["))
        return (struct issue_list){0};
    r.rest = text_skip(message, opening.n);
    read_objects(&r);
    return (struct issue_list){.prefix = span_of(opening.p, opening.n - 1)};
}

bool issue_path_next(struct issue_path *path, struct span *ret_segment) {
    if (path->syntax == PATH_ARRAY) {
        struct span token;
        do
            token = take_token(&path->text);
        while (token.n > 0 && !is_string(token) && !is_word(token.p[0]));
        *ret_segment = unquote(token);
        return token.n > 0;
    }
    if (path->text.n == 0)
        return false;
    const char *separator = path->syntax == PATH_ARROWS ? " -> " : ".";
    if (path->syntax == PATH_DOTTED && path->text.p[0] == '`') { /* a name with a dot */
        *ret_segment = text_before(text_skip(path->text, 1), "`");
        path->text = text_skip(path->text, 1 + ret_segment->n);
    } else {
        *ret_segment = text_before(path->text, separator);
    }
    path->text = text_after(path->text, separator);
    return true;
}
