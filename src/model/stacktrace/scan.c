/* The syntax of a frame in each language. */
#include "model/stacktrace/scan.h"

#include "base/ascii.h"
#include "model/stacktrace/frame_cache.h"
#include "model/stacktrace/heading.h"
#include "model/stacktrace/preamble.h"

enum { LINE_DIGITS_MAX = 9, RUST_HASH_BYTES = 19 };

struct span trace_trim_line(struct span line, size_t *ret_indent) {
    size_t i = 0;
    while (i < line.n && (line.p[i] == ' ' || line.p[i] == '\t' ||
                          (i > 0 && (line.p[i] == '|' || line.p[i] == '+'))))
        i++;
    while (line.n > i && line.p[line.n - 1] <= ' ')
        line.n--;
    *ret_indent = i;
    return skip_bytes(line, i);
}

static size_t leading_digits(struct span s) {
    size_t n = 0;
    while (n < s.n && is_digit(s.p[n]))
        n++;
    return n;
}

static uint32_t leading_number(struct span s) {
    uint32_t number = 0;
    for (size_t i = 0; i < s.n && i < LINE_DIGITS_MAX && is_digit(s.p[i]); i++)
        number = number * 10 + (uint32_t)(s.p[i] - '0');
    return number;
}

/* Reads FILE, FILE:LINE, FILE:LINE:COLUMN or FILE(LINE). Returns false if there is no line. */
static bool read_location(struct span s, struct trace_frame *f) {
    const bool is_parenthesized = span_ends_with(s, ")");
    bool has_line = false;
    f->file = s;
    s.n -= is_parenthesized;
    for (int part = 0; part < 2; part++) {
        size_t start = s.n;
        while (start > 0 && is_digit(s.p[start - 1]))
            start--;
        if (start == s.n || start == 0 || s.p[start - 1] != (is_parenthesized ? '(' : ':'))
            break;
        f->column = has_line ? f->line : 0;
        f->line = leading_number(skip_bytes(s, start));
        f->file.n = s.n = start - 1;
        has_line = true;
    }
    return has_line;
}

/* Returns the next line without consuming it; `ret_rest` is the text after it. */
static struct span peek(const struct trace_scanner *s, size_t *ret_indent, struct span *ret_rest) {
    *ret_rest = s->rest;
    return trace_trim_line(take_line(ret_rest), ret_indent);
}

/* Some log collectors remove the indentation. */
static bool is_unindented_statement(const struct trace_entry *e, struct span line) {
    if (e->indent > 0)
        return false;
    if (e->frame.statement.n > 0)
        return leading_bytes(line, "^~") == line.n;
    const struct span type = heading_type(line);
    return type.n == 0 || (is_lower(type.p[0]) && !contains(type, "."));
}

/* File "/app/orders.py", line 17, in process */
static enum trace_language read_python(struct trace_entry *e) {
    const struct span body = skip_bytes(e->text, strlen("File \""));
    const struct span position = after_word(body, "\", line ");
    if (position.n == 0)
        return TRACE_NONE;
    e->frame = (struct trace_frame){.function = after_word(position, ", in "),
                                    .file = before_word(body, "\", line "),
                                    .line = leading_number(position)};
    return TRACE_PYTHON;
}

/* Consumes the lines that belong to a Python frame. */
static void read_statement(struct trace_scanner *s, struct trace_entry *e) {
    for (;;) {
        size_t indent;
        struct span rest, line = peek(s, &indent, &rest);
        const bool is_continued = indent > e->indent || span_starts_with(line, "[Previous line") ||
                                  is_unindented_statement(e, line);
        if (line.n == 0 || !is_continued || span_starts_with(line, "File \""))
            return;
        if (e->frame.statement.n == 0)
            e->frame.statement = line;
        s->rest = rest;
    }
}

/* async process (/app/orders.js:10:5) */
static enum trace_language read_node(struct span function, struct span location,
                                     struct trace_frame *f) {
    (void)remove_prefix(&function, "async ");
    (void)remove_prefix(&location, "async ");
    f->function = before_word(function, " [as ");
    if (read_location(location, f))
        return function.n > 0 || !contains(f->file, " ") || contains(f->file, ".js") ? TRACE_NODE
                                                                                     : TRACE_NONE;
    return frame_origin_of(TRACE_NODE, f) == FRAME_RUNTIME ? TRACE_NODE : TRACE_NONE;
}

/* JVM:  app//com.shop.Orders.process(Orders.java:42) ~[shop.jar:1.4]
 * .NET: Shop.Orders.Process(Int32 id) in C:\src\Orders.cs:line 42 */
static enum trace_language read_method(const struct trace_scanner *s, struct span function,
                                       struct span rest, struct trace_frame *f) {
    const struct span inside = before_word(rest, ")"), tail = skip_bytes(rest, inside.n + 1);
    if (inside.n == rest.n || contains(function, " ") ||
        (s->language == TRACE_NONE && !contains(function, ".")))
        return TRACE_NONE;
    const bool has_line = read_location(inside, f);
    if (s->language == TRACE_JVM ||
        (s->language == TRACE_NONE &&
         (has_line || span_ends_with(inside, ".java") || span_equal_str(inside, "Native Method") ||
          span_equal_str(inside, "Unknown Source") || span_equal_str(inside, "<generated>")))) {
        for (size_t slash; (slash = offset_of(function, "/")) < function.n &&
                           !contains(span_of(function.p, slash), "$");)
            function = skip_bytes(function, slash + 1); /* the class loader and the module */
        f->function = function;
        f->archive = tail;
        f->file.n = contains(f->file, ".") ? f->file.n : 0;
        return TRACE_JVM;
    }
    const struct span location = after_word(tail, " in ");
    *f = (struct trace_frame){.function = function,
                              .file = before_word(location, ":line "),
                              .line = leading_number(after_word(location, ":line "))};
    return TRACE_DOTNET;
}

static enum trace_language read_at(const struct trace_scanner *s, struct trace_entry *e) {
    struct span body = skip_bytes(e->text, strlen("at "));
    body.n -= span_ends_with(body, " {")  ? 2
              : span_ends_with(body, ",") ? 1
                                          : 0; /* Node.js lists members */
    const size_t open = offset_of(body, "(");
    if (open == body.n)
        return read_node(span_of(body.p, 0), body, &e->frame);
    struct span rest = skip_bytes(body, open + 1);
    if (open == 0 || body.p[open - 1] != ' ')
        return read_method(s, span_of(body.p, open), rest, &e->frame);
    if (!span_ends_with(rest, ")"))
        return TRACE_NONE;
    rest.n--;
    return read_node(span_of(body.p, open - 1), rest, &e->frame);
}

/* Translations of .NET, Mono, and signatures with a return type:
 * bei Shop.Orders.Process(Int32 id) in C:\src\Orders.cs:Zeile 42.
 * at async Task Shop.Orders.Process(int id) in /src/Orders.cs:line 42 */
static enum trace_language read_dotnet_variant(struct trace_entry *e) {
    static const char *const words[] = {"at", "bei", "à",  "en",   "em",    "in",
                                        "w",  "в",   "在", "場所", "위치:", NULL};
    if (e->indent == 0 || !span_is_one_of(before_word(e->text, " "), words))
        return TRACE_NONE;
    const struct span function = before_word(after_last_word(before_word(e->text, "("), " "), " ");
    if (!contains(function, ".") || !is_upper(function.p[0]) || !contains(e->text, ")") ||
        (span_ends_with(before_word(e->text, "("), " ") && !contains(e->text, ") [0x")))
        return TRACE_NONE;
    const struct span tail = after_word(e->text, contains(e->text, ") [0x") ? "] in" : ") ");
    const struct span location = after_word(tail, " "), line = after_last_word(location, ":");
    e->frame = (struct trace_frame){.function = function};
    e->frame.line = leading_number(contains(line, " ") ? after_word(line, " ") : line);
    if (e->frame.line > 0)
        e->frame.file = span_of(location.p, location.n - line.n - 1);
    return TRACE_DOTNET;
}

/* #0 /app/Worker.php(10): App\Orders->process('7') */
static enum trace_language read_php(struct trace_scanner *s, struct trace_entry *e) {
    struct span body = skip_bytes(e->text, 1);
    const size_t digits = leading_digits(body);
    body = skip_bytes(body, digits);
    if (digits == 0 || !remove_prefix(&body, " "))
        return TRACE_NONE;
    const bool is_main = span_equal_str(body, "{main}");
    const struct span caller = span_of(body.p, is_main ? 0 : offset_of(body, ": "));
    if (!is_main && !contains(caller, "php(") && !span_equal_str(caller, "[internal function]"))
        return TRACE_NONE;
    (void)read_location(s->php_location.n > 0 ? s->php_location : caller, &e->frame);
    e->frame.function = is_main ? body : before_word(after_word(body, ": "), "(");
    s->php_location = caller;
    return TRACE_PHP;
}

/*   2: shop::orders::process
 *             at ./src/orders.rs:42:9 */
static enum trace_language read_rust(struct trace_scanner *s, struct trace_entry *e) {
    size_t indent;
    struct span name = skip_bytes(e->text, leading_digits(e->text));
    if (!remove_prefix(&name, ": "))
        return TRACE_NONE;
    name = trace_trim_line(name, &indent);
    if (span_starts_with(name, "0x"))
        name = after_word(name, " - ");
    if (name.n > RUST_HASH_BYTES &&
        span_starts_with(skip_bytes(name, name.n - RUST_HASH_BYTES), "::h"))
        name.n -= RUST_HASH_BYTES;
    e->frame.function = name;
    struct span rest, next = peek(s, &indent, &rest);
    if (remove_prefix(&next, "at ")) {
        (void)read_location(next, &e->frame);
        s->rest = rest;
    }
    return TRACE_RUST;
}

/* main.(*Worker).Handle(0xc000010000, {0x4a5b6c, 0x3})
 *         /app/main.go:42 +0x1d */
static enum trace_language read_go(struct trace_scanner *s, struct trace_entry *e) {
    size_t indent;
    struct span rest, next = peek(s, &indent, &rest), name = e->text;
    if (indent <= e->indent || !(contains(next, ".go:") || contains(next, ".s:")))
        return TRACE_NONE;
    const uint8_t *open = span_ends_with(name, ")") ? memrchr(name.p, '(', name.n) : NULL;
    name.n = open != NULL ? (size_t)(open - name.p) : name.n;
    if (remove_prefix(&name, "created by "))
        name = before_word(name, " in goroutine");
    if (name.n == 0 || contains(name, " ") ||
        !read_location(before_word(before_word(next, " +0x"), " fp="), &e->frame))
        return TRACE_NONE;
    e->frame.function = name;
    s->rest = rest;
    return TRACE_GO;
}

/* from app/orders.rb:42:in `process' */
static enum trace_language read_ruby(struct trace_entry *e) {
    struct span location = before_word(e->text, ":in ");
    struct span name = skip_bytes(e->text, location.n + strlen(":in "));
    (void)remove_prefix(&location, "from ");
    if (!(remove_prefix(&name, "`") || remove_prefix(&name, "'")) ||
        !read_location(location, &e->frame))
        return TRACE_NONE;
    if (contains(location, "\"")) /* within a quoted value */
        return TRACE_NONE;
    e->frame.file = contains(e->frame.file, ": ") ? after_last_word(e->frame.file, ": ")
                                                  : log_line_message(e->frame.file);
    e->frame.function = before_word(name, "'");
    e->annex = after_word(name, "': ");
    return TRACE_RUBY;
}

static bool allows(const struct trace_scanner *s, enum trace_language language) {
    return s->language == TRACE_NONE || s->language == language;
}

static enum trace_language read_frame(struct trace_scanner *s, struct trace_entry *e) {
    if (span_starts_with(e->text, "at "))
        return read_at(s, e);
    if (allows(s, TRACE_PYTHON) && span_starts_with(e->text, "File \""))
        return read_python(e);
    if (allows(s, TRACE_PHP) && span_starts_with(e->text, "#"))
        return read_php(s, e);
    if (allows(s, TRACE_RUST) && s->in_rust_backtrace && leading_digits(e->text) > 0)
        return read_rust(s, e);
    if (allows(s, TRACE_RUBY) && read_ruby(e) != TRACE_NONE)
        return TRACE_RUBY;
    return allows(s, TRACE_GO) ? read_go(s, e) : TRACE_NONE;
}

/* Notes the lines that later frames depend on. A Rust panic has a location even without a backtrace. */
static void read_text(struct trace_scanner *s, struct trace_entry *e) {
    e->frame = (struct trace_frame){0};
    if (allows(s, TRACE_RUST) && span_starts_with(e->text, "thread '") &&
        contains(e->text, " panicked at ")) {
        struct span location = after_word(e->text, " panicked at ");
        if (span_starts_with(location, "'")) /* before Rust 1.73 */
            location = after_word(location, "', ");
        location.n -= span_ends_with(location, ":");
        if (read_location(location, &e->frame)) {
            s->language = TRACE_RUST;
            e->frame.origin = frame_origin_of(TRACE_RUST, &e->frame);
        }
        s->in_rust_backtrace = false;
    } else if (span_starts_with_nocase(e->text, "stack backtrace:")) {
        s->in_rust_backtrace = true;
    } else if (allows(s, TRACE_PHP) && contains(e->text, ".php:")) {
        for (struct span rest = e->text; (rest = after_word(rest, " in ")).n > 0;)
            s->php_location = rest;
    }
}

static enum frame_origin origin_of(const struct trace_scanner *s, const struct trace_frame *f) {
    const enum frame_origin origin = frame_origin_of(s->language, f);
    return origin == FRAME_APPLICATION ? frame_origin_refine(s->language, f) : origin;
}

static bool parse_frame(struct trace_scanner *s, struct trace_entry *e) {
    enum trace_language language = read_frame(s, e);
    if (language == TRACE_NONE && allows(s, TRACE_DOTNET))
        language = read_dotnet_variant(e);
    if (language == TRACE_NONE || !allows(s, language))
        return false;
    s->language = language;
    e->frame.origin = origin_of(s, &e->frame);
    return true;
}

/* In these languages, parse_frame depends only on the line, and sets only the frame. */
static bool is_cacheable(enum trace_language language) {
    return language == TRACE_PYTHON || language == TRACE_JVM || language == TRACE_NODE ||
           language == TRACE_DOTNET;
}

static bool parse_frame_cached(struct trace_scanner *s, struct trace_entry *e) {
    if (s->cache == NULL || !is_cacheable(s->language))
        return parse_frame(s, e);
    const struct frame_line line = frame_line_of(s->cache, s->language, e->text, e->indent);
    if (frame_cache_get(s->cache, line, &e->frame))
        return true;
    const bool is_frame = parse_frame(s, e);
    if (is_frame)
        frame_cache_put(s->cache, line, &e->frame);
    return is_frame;
}

/* The usual rules judge the path within the declared folder, so that a dependency there stays a library. */
static bool is_declared_application(const struct trace_scanner *s, struct trace_frame f) {
    const struct span path = s->application;
    if (path.n == 0 || f.file.n < path.n || !span_equal(span_of(f.file.p, path.n), path))
        return false;
    if (!is_byte_of(path.p[path.n - 1], "/\\"))
        return f.file.n == path.n;
    f.file = skip_bytes(f.file, path.n - 1);
    return origin_of(s, &f) == FRAME_APPLICATION;
}

bool trace_scan(struct trace_scanner *s, struct trace_entry *ret) {
    if (s->rest.n == 0)
        return false;
    if (!s->has_begun)
        s->application = preamble_read(s->rest).application;
    s->has_begun = true;
    *ret = (struct trace_entry){.raw = s->rest};
    ret->text = trace_trim_line(take_line(&s->rest), &ret->indent);
    ret->is_frame = parse_frame_cached(s, ret);
    if (ret->is_frame && is_declared_application(s, ret->frame)) /* the cache serves all traces */
        ret->frame.origin = FRAME_APPLICATION;
    if (!ret->is_frame)
        read_text(s, ret);
    else if (s->language == TRACE_PYTHON)
        read_statement(s, ret);
    ret->raw.n -= s->rest.n;
    return true;
}

bool trace_has_frames(struct span text) {
    struct trace_scanner s = {.rest = text};
    struct trace_entry e;
    while (s.language == TRACE_NONE)
        if (!trace_scan(&s, &e))
            return false;
    return true;
}
