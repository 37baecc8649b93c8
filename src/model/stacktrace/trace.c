/* Builds the chain of exceptions from runs of frames and the blocks of text between them.
 *
 * Python prints an exception after its frames, Ruby on its first frame, and all others before their frames.
 * Python and PHP print the root cause first, and the others last. */
#include "base/ascii.h"
#include "base/encoding.h"
#include "model/stacktrace/frame_rules.h"
#include "model/stacktrace/heading.h"
#include "model/stacktrace/killed.h"
#include "model/stacktrace/own_package.h"
#include "model/stacktrace/preamble.h"
#include "model/stacktrace/scan.h"

struct parser {
    struct trace *trace;
    const struct json *rules;
    size_t current;   /* the exception that receives frames */
    bool is_skipping; /* suppressed exceptions, or other goroutines */
    size_t skipped_indent;
    size_t frame_count; /* of the current exception, in Ruby and PHP */
    bool is_in_message; /* Ruby: the last frame had a message, which may continue */
    /* Node.js: the members of an AggregateError */
    bool expects_member;
    size_t member_indent; /* 0 outside the list */
    /* Python */
    struct trace_frame outermost, handler, innermost;
    struct span early_heading; /* Lambda prints the exception before its frames */
    bool is_retry;             /* Celery's "raise self.retry()" wraps the handled exception */
    bool is_context;    /* "During handling ...": the previous exception need not be the cause */
    bool is_raise;      /* the innermost frame is a raise statement */
    bool is_main;       /* the trace reaches the top level of the program */
    bool is_after_main; /* skipping what other threads and finalizers raised after such a trace */
};

/* -- the chain --------------------------------------------------------------------------------- */

static struct trace_exception *insert(struct parser *p, size_t index) {
    struct trace *t = p->trace;
    if (t->count == TRACE_CHAIN_MAX) {
        const size_t middle = TRACE_CHAIN_MAX / 2;
        memmove(&t->chain[middle], &t->chain[middle + 1], (--t->count - middle) * sizeof *t->chain);
        index -= index > middle;
    }
    memmove(&t->chain[index + 1], &t->chain[index], (t->count++ - index) * sizeof *t->chain);
    t->chain[index] = (struct trace_exception){0};
    p->current = index;
    p->frame_count = 0;
    p->is_skipping = false;
    return &t->chain[index];
}

static struct trace_exception *add_cause(struct parser *p) {
    return insert(p, 0);
}

static struct trace_exception *add_wrapper(struct parser *p) {
    return insert(p, p->trace->count);
}

static struct trace_exception *begin_trace(struct parser *p) {
    p->trace->count = 0;
    p->member_indent = 0;
    p->is_main = p->is_after_main = false;
    return insert(p, 0);
}

static struct trace_exception *current(struct parser *p) {
    return p->trace->count > 0 ? &p->trace->chain[p->current] : begin_trace(p);
}

static bool is_same_function(const struct trace_frame *a, const struct trace_frame *b) {
    return span_equal(a->function, b->function) && span_equal(a->file, b->file);
}

static bool is_same_line(const struct trace_frame *a, const struct trace_frame *b) {
    return a->line == b->line && span_equal(a->file, b->file);
}

static void add_to(struct trace_frames *list, const struct trace_frame *f, bool is_innermost) {
    if (!is_innermost && list->count == TRACE_FRAMES_MAX)
        return;
    size_t i = 0;
    while (i < list->count && !is_same_function(&list->items[i], f))
        i++;
    const bool is_new = i == list->count;
    list->count += is_new && list->count < TRACE_FRAMES_MAX;
    if (is_innermost) {
        memmove(&list->items[1], list->items, (is_new ? list->count - 1 : i) * sizeof *f);
        list->items[0] = *f;
    } else if (is_new) {
        list->items[i] = *f;
    }
}

static void add_frame(struct trace_exception *x, const struct trace_frame *f, bool is_innermost) {
    add_to(f->origin == FRAME_APPLICATION ? &x->application : &x->other, f, is_innermost);
}

/* -- headings: "Type: message" ----------------------------------------------------------------- */

/* The message continues to the next empty line, or to `end`. */
static struct span paragraph(const uint8_t *start, const uint8_t *end) {
    const struct span text = span_of(start, start < end ? (size_t)(end - start) : 0);
    return encoding_trim(before_word(before_word(text, "\n\n"), "\n\r\n"));
}

/* The message ends with the line, until extend_message is called. */
static void read_heading(struct trace_exception *x, struct span line) {
    x->type = heading_type(line);
    x->message = x->type.n > 0 ? after_word(line, ": ") : line;
}

/* True if the heading is "Type:", with nothing after the colon. */
static bool has_message_below(const struct trace_exception *x) {
    return x->type.n > 0 && x->message.n == 0 && x->message.p == x->type.p + x->type.n + 1;
}

/* A message that begins below its class often has empty lines, as Prisma's does. It continues to `end` if frames follow there. */
static void extend_message(const struct parser *p, struct trace_exception *x, const uint8_t *end) {
    if (x != NULL && x->message.n > 0) {
        x->message = paragraph(x->message.p, end);
    } else if (x != NULL && has_message_below(x) && x->message.p < end) {
        x->message = p->trace->language == TRACE_PYTHON
                         ? paragraph(x->message.p, end)
                         : encoding_trim(span_of(x->message.p, (size_t)(end - x->message.p)));
    }
}

/* Removes the words with which a runtime announces an uncaught exception. */
static bool remove_announcement(struct span *line) {
    if (span_starts_with(*line, "Exception in thread \"")) {
        *line = after_word(*line, "\" ");
        return true;
    }
    if (contains(*line, "Fatal error: ") && contains(*line, " Uncaught ")) {
        *line = after_word(*line, " Uncaught ");
        return true;
    }
    return remove_prefix(line, "Unhandled exception. ") ||
           remove_prefix(line, "Unhandled Exception: ") || remove_prefix(line, "Uncaught ");
}

/* Rates how likely an unindented line begins a trace, as opposed to being a log line or part of a message. */
static int rate_heading(struct span *line) {
    if (remove_announcement(line))
        return 3;
    const struct span type = heading_type(*line);
    if (heading_names_exception(type))
        return 2;
    return type.n > 1 && (contains(type, ".") ? type.n < line->n || !span_ends_with(type, ".")
                                              : is_upper(type.p[0]) && type.n + 1 < line->n);
}

/* A message ends where the log continues. */
static struct span without_log_records(struct span message) {
    struct span rest = after_word(message, "\n");
    while (rest.n > 0 && !log_line_is_record(before_word(rest, "\n")))
        (void)take_line(&rest);
    return encoding_trim(span_of(message.p, message.n - rest.n));
}

/* -- the JVM, Node.js, .NET and PHP ------------------------------------------------------------ */

/* Node.js prints an error that has no frames in brackets: "[Error: message] {". */
static struct span without_brackets(struct span line) {
    const uint8_t *close = span_starts_with(line, "[") ? memrchr(line.p, ']', line.n) : NULL;
    const struct span inside =
        close != NULL ? span_of(line.p + 1, (size_t)(close - line.p) - 1) : line;
    return span_ends_with(heading_type(inside), "Error") ? inside : line;
}

/* .NET Framework prints the whole chain on one line. */
static struct trace_exception *read_headings(struct parser *p, struct trace_exception *x,
                                             struct span line) {
    while (p->trace->language == TRACE_DOTNET && contains(line, " ---> ")) {
        read_heading(x, before_word(line, " ---> "));
        line = after_word(line, " ---> ");
        x = add_cause(p);
    }
    read_heading(x, p->trace->language == TRACE_NODE ? without_brackets(line) : line);
    return x;
}

static bool is_trailer(struct span line) {
    return span_starts_with(line, "... ") || span_starts_with(line, "--- End of ") ||
           span_equal_str(line, "Stack trace:");
}

static bool is_sibling(struct span line) {
    return span_starts_with(line, "Suppressed: ") || span_starts_with(line, "---> (Inner ");
}

/* Returns the exception that the line links to the chain, or NULL. */
static struct trace_exception *read_link(struct parser *p, struct span line, size_t indent) {
    if (span_equal_str(line, "Original Stack Trace:")) /* Reactor */
        p->is_skipping = false;
    if (p->is_skipping && (indent >= p->skipped_indent || p->trace->language == TRACE_DOTNET))
        return NULL;
    if (p->expects_member) {
        p->expects_member = false;
        p->member_indent = indent;
        return read_headings(p, add_cause(p), line);
    }
    if (span_equal_str(line, "[errors]: [")) {
        p->expects_member = true;
    } else if (p->member_indent > 0 &&
               indent <= p->member_indent) { /* the first member has ended */
        p->is_skipping = true;
        p->skipped_indent = 0;
    } else if (is_sibling(line)) {
        p->is_skipping = true;
        p->skipped_indent = indent;
    } else if (remove_prefix(&line, "Caused by: ") || remove_prefix(&line, "[cause]: ") ||
               remove_prefix(&line, "cause: ") || remove_prefix(&line, "---> ") ||
               remove_prefix(&line, "caused by: ")) {
        return read_headings(p, add_cause(p), line);
    } else if (remove_prefix(&line, "Wrapped by: ") ||
               (p->trace->language == TRACE_PHP && remove_prefix(&line, "Next "))) {
        return read_headings(p, add_wrapper(p), line);
    } else if (span_starts_with(line, "--- End of inner exception")) {
        p->current += p->current + 1 < p->trace->count;
    }
    return NULL;
}

/* The search for the line that begins a trace, within one block of text. */
struct heading_search {
    int rating_min;
    bool names_exception; /* the best line so far begins with an exception class */
    bool is_prefixed;     /* its heading follows other text */
    bool is_nested;       /* indented lines still belong to the previous exception */
};

/* True if the line is the best beginning so far. Then removes the text before its heading. */
static bool offer_heading(struct heading_search *s, struct span *line, size_t indent) {
    const int rating = indent == 0 ? rate_heading(line) : 0;
    s->is_nested &= indent > 0 || line->n == 0;
    /* After a heading, other exceptions are part of its message, unless a new log record names them. */
    const bool is_open =
        (!s->names_exception && (indent == 0 || !s->is_prefixed)) || log_line_is_record(*line);
    const bool is_class = rating > 0 && contains(heading_type(*line), ".");
    const bool may_have_prefix = !s->is_nested && !is_class && without_brackets(*line).n == line->n;
    const struct span found = may_have_prefix ? heading_find(*line) : (struct span){0};
    if (rating < s->rating_min && !(found.n > 0 && is_open) && !(s->is_prefixed && is_class))
        return false;
    s->is_prefixed = found.n > 0 && rating < 2;
    s->names_exception = is_class || rating >= 2;
    s->rating_min = rating == 3 ? 3 : 2;
    if (found.n > 0)
        *line = found;
    return true;
}

static void read_exceptions(struct parser *p, struct span block, bool has_frames) {
    struct trace_exception *open = NULL; /* its message may continue */
    struct heading_search search = {.rating_min = 1, .is_nested = p->trace->count > 0};
    while (block.n > 0) {
        size_t indent;
        const uint8_t *start = block.p;
        struct span line = trace_trim_line(take_line(&block), &indent);
        if (is_trailer(line) || is_sibling(line) || span_starts_with(line, "---> ") ||
            span_starts_with(line, "Caused by: ")) {
            extend_message(p, open, start);
            open = NULL;
        }
        struct trace_exception *linked = read_link(p, line, indent);
        if (linked != NULL) {
            open = linked;
            search = (struct heading_search){.rating_min = 3, .names_exception = true};
        } else if (has_frames && offer_heading(&search, &line, indent)) {
            open = read_headings(p, begin_trace(p), line);
        } else if (open != NULL && p->trace->language == TRACE_DOTNET &&
                   contains(line, " ---> ")) { /* after a message of several lines */
            open = read_headings(p, add_cause(p), after_word(line, " ---> "));
        } else if (has_frames && block.n == 0 && search.rating_min == 1 && !search.is_nested &&
                   heading_guess(line).n > 0) {
            open = read_headings(p, begin_trace(p), heading_guess(line));
        }
    }
    if (has_frames)
        extend_message(p, open, block.p);
}

/* Reads an uncaught value without frames. Node.js prints it between a marked source line and its version. */
static void read_node_uncaught(struct parser *p, struct span block) {
    const struct span report = before_word(block, "\nNode.js v");
    struct span value = {0};
    for (struct span rest = report; report.n < block.n && rest.n > 0;)
        if (span_starts_with(encoding_trim(take_line(&rest)), "^"))
            value = encoding_trim(before_word(rest, "\n(Use `node "));
    if (value.n == 0)
        return;
    p->trace->language = TRACE_NODE;
    struct trace_exception *x = begin_trace(p);
    struct span properties = value;
    read_heading(x, without_brackets(take_line(&properties)));
    if (span_ends_with(x->type, "Error"))
        read_exceptions(p, properties, false);
    else
        *x = (struct trace_exception){.type = span_str("uncaught"), .message = value};
}

/* PHP appends " in FILE:LINE" to each message. */
static void remove_php_locations(struct trace *t) {
    for (struct trace_exception *x = t->chain; x < t->chain + t->count; x++) {
        const struct span last = after_last_word(x->message, " in ");
        if (contains(last, ".php:"))
            x->message.n -= last.n + strlen(" in ");
        if (span_ends_with(x->message, " and defined"))
            x->message = before_word(x->message, ", called in ");
    }
}

/* -- Python ------------------------------------------------------------------------------------ */

/* Skips other output between the frames and their exception. */
static struct span from_python_heading(struct span block) {
    for (struct span rest = block; rest.n > 0; (void)take_line(&rest)) {
        size_t indent;
        const struct span line = trace_trim_line(before_word(rest, "\n"), &indent);
        const struct span type = heading_type(line);
        const bool is_expected = rest.p == block.p && type.n > 0 && !log_line_is_record(line) &&
                                 (type.n < line.n || !is_lower(type.p[0]) || contains(type, "."));
        if (is_expected || heading_names_exception(type))
            return rest;
    }
    return skip_bytes(block, block.n);
}

/* An exception that was being handled is the cause only if the handler itself raised the next one. */
static void end_python_frames(struct parser *p, struct span block) {
    struct trace *t = p->trace;
    if (p->is_context && !p->is_retry &&
        !(p->is_raise && is_same_function(&p->innermost, &p->handler))) {
        t->chain[0] = t->chain[p->current];
        t->count = 1;
        p->current = 0;
    }
    block = before_word(block, "\n\"\"\""); /* a process pool quotes its worker's trace */
    block = from_python_heading(block);
    size_t indent;
    struct span rest = block;
    struct trace_exception *x = current(p);
    read_heading(x, trace_trim_line(take_line(&rest), &indent));
    if (x->type.n == 0)
        read_heading(x, p->early_heading);
    else if (indent == 0)
        extend_message(p, x, block.p + offset_of(block, "\nTraceback ("));
}

/* Returns the last heading in the block, or an empty span. */
static struct span find_early_heading(struct span block) {
    struct span heading = {0};
    while (block.n > 0) {
        const struct span line = log_line_message(encoding_trim(take_line(&block)));
        const struct span found = heading_find(line), type = heading_type(line);
        if (found.n > 0)
            heading = before_word(found, " Traceback (");
        else if (heading.n == 0 && type.n > 0 && is_upper(type.p[0]) &&
                 !span_equal_str(type, "Traceback"))
            heading = line;
    }
    return heading;
}

static void read_python(struct parser *p, struct span block, bool has_frames) {
    const struct span logged = before_word(block, "\n" PYTHON_STACK_INFO);
    const struct span own =
        before_word(before_word(logged, "\nException ignored "), "\nException in thread ");
    if (p->trace->count > 0 && !p->is_skipping)
        end_python_frames(p, own);
    if (!has_frames)
        return;
    if (logged.n < block.n && p->trace->count > 0) {
        p->is_skipping = true;
        return;
    }
    p->is_context = contains(block, "During handling of the above exception");
    const bool is_linked = p->is_context || contains(block, "was the direct cause of");
    if ((p->is_main && own.n < block.n) || (p->is_after_main && is_linked)) {
        p->is_skipping = p->is_after_main = true;
        return;
    }
    const struct span none = {0};
    p->early_heading = is_linked ? none : find_early_heading(block);
    p->is_retry = false;
    p->handler = p->outermost;
    p->outermost = (struct trace_frame){0};
    if (contains(block, "- 1 -")) /* the first member of an exception group */
        (void)add_cause(p);
    else if (contains(block, "+-----") || (p->is_skipping && contains(block, "| Traceback")))
        p->is_skipping = true;
    else if (p->trace->count > 0 && is_linked)
        (void)add_wrapper(p);
    else
        (void)begin_trace(p);
}

/* -- Go, Rust and Ruby ------------------------------------------------------------------------- */

static void read_go(struct parser *p, struct span block) {
    bool is_new = false;
    struct span recovered = {0}; /* a panic that the program logged in its own words */
    while (block.n > 0) {
        const struct span line = encoding_trim(take_line(&block));
        const bool is_panic = span_starts_with(line, "panic: ") || contains(line, "http: panic ") ||
                              contains(line, " panic: ") || contains(line, "panic recovered: ");
        if (!is_new && (is_panic || span_starts_with(line, "fatal error: "))) {
            struct trace_exception *x = begin_trace(p);
            x->type = span_str(is_panic ? "panic" : "fatal error");
            x->message = after_word(is_panic ? after_word(line, "panic") : line, ": ");
            while (span_starts_with(block, "\t") && !span_starts_with(block, "\tpanic: "))
                (void)take_line(&block);
            extend_message(p, x, block.p);
            x->message = before_word(x->message, " [recovered");
            is_new = true;
        } else if (!is_new && contains(line, "runtime error: ")) {
            const struct span error = skip_bytes(line, offset_of(line, "runtime error: "));
            recovered = before_word(before_word(error, " goroutine "), ", stack");
        } else if (!is_new && span_starts_with(line, "goroutine ") && p->trace->count > 0) {
            p->is_skipping |= current(p)->application.count > 0;
        }
    }
    if (!is_new && recovered.n > 0)
        *begin_trace(p) = (struct trace_exception){.type = span_str("panic"), .message = recovered};
}

/* Reads a line of an error report in the format of the anyhow crate. */
static void read_rust_report(struct parser *p, struct span line, bool is_cause) {
    if (is_cause) {
        add_cause(p)->message = is_digit(line.p[0]) ? after_word(line, ": ") : line;
        current(p)->type = span_str("Error");
    } else if (span_starts_with(line, "Error: ")) {
        read_heading(begin_trace(p), line);
    }
}

static void read_rust(struct parser *p, struct span block) {
    struct trace_scanner s = {.rest = block};
    bool in_causes = false;
    for (struct trace_entry e; trace_scan(&s, &e);) {
        if (e.is_frame || e.frame.file.n == 0) {
            in_causes = span_equal_str(e.text, "Caused by:") || (in_causes && e.indent > 0);
            read_rust_report(p, e.text, in_causes && e.indent > 0 && e.text.n > 0);
            continue;
        }
        struct trace_exception *x = begin_trace(p);
        const struct span quoted = after_word(e.text, " panicked at '");
        struct span next = s.rest;
        x->type = span_str("panic");
        x->message = quoted.n > 0 ? before_word(quoted, "', ") : encoding_trim(take_line(&next));
        e.frame.origin = frame_rules_origin(p->rules, &e.frame);
        add_frame(x, &e.frame, false);
    }
}

/* Reads "message (Type)". A cause directly follows the frames of its wrapper. */
static void read_ruby(struct parser *p, struct span heading, bool follows_frame) {
    struct trace_exception *x = follows_frame ? add_cause(p) : begin_trace(p);
    const uint8_t *open = span_ends_with(heading, ")") ? memrchr(heading.p, '(', heading.n) : NULL;
    x->message = heading;
    if (open != NULL) {
        x->message = encoding_trim(span_of(heading.p, (size_t)(open - heading.p)));
        x->type = span_of(open + 1, (size_t)(heading.p + heading.n - open) - 2);
    }
}

/* A logger prints the exception on a line before the frames. Its class may be missing. */
static void read_ruby_log(struct parser *p, struct span block) {
    struct trace_exception found = {0};
    bool is_cause = false;
    while (block.n > 0) {
        const struct span line = log_line_message(encoding_trim(take_line(&block)));
        if (line.n == 0 || line.p[0] == '{')
            continue;
        is_cause |= span_starts_with(line, "Caused by");
        if (!heading_read_ruby(line, &found.type, &found.message) && found.type.n == 0)
            found.message = line;
    }
    if (found.type.n > 0 || p->trace->count == 0)
        *(is_cause ? add_cause(p) : begin_trace(p)) = found;
}

/* -- the whole text ---------------------------------------------------------------------------- */

static void read_block(struct parser *p, struct span block, bool has_frames) {
    switch (p->trace->language) {
    case TRACE_PYTHON:
        read_python(p, block, has_frames);
        break;
    case TRACE_GO:
        if (has_frames)
            read_go(p, block);
        break;
    case TRACE_RUST:
        read_rust(p, block);
        break;
    case TRACE_JVM:
    case TRACE_NODE:
    case TRACE_DOTNET:
    case TRACE_PHP:
        read_exceptions(p, block, has_frames);
        break;
    case TRACE_RUBY: /* other continuations are hints, such as "Did you mean?" */
        if (has_frames && p->frame_count == 1 && span_ends_with(current(p)->message, ":"))
            extend_message(p, current(p), block.p + block.n);
        else if (has_frames && !p->is_in_message)
            read_ruby_log(p, block);
        break;
    case TRACE_NONE:
        break;
    }
}

static void read_frame(struct parser *p, const struct trace_entry *e, bool follows_frame) {
    const enum trace_language language = p->trace->language;
    p->is_in_message = language == TRACE_RUBY && e->annex.n > 0;
    if (p->is_in_message)
        read_ruby(p, e->annex, follows_frame);
    if (p->is_skipping)
        return;
    struct trace_exception *x = current(p);
    if (language == TRACE_GO && span_equal_str(e->frame.function, "panic"))
        x->application.count = x->other.count = 0; /* those frames recovered from it */
    if (language == TRACE_RUST && e->frame.origin == FRAME_APPLICATION &&
        x->application.count == 1 && x->application.items[0].function.n == 0) {
        x->application.items[0].function = e->frame.function; /* the location of the panic */
        return;
    }
    if ((language == TRACE_RUBY || language == TRACE_PHP) && ++p->frame_count == 2 &&
        x->application.count == 1 && is_same_line(&x->application.items[0], &e->frame))
        x->application.count = 0; /* a built-in function, which has the location of its caller */
    if (language == TRACE_PYTHON) {
        p->outermost = p->outermost.file.n > 0 ? p->outermost : e->frame;
        p->innermost = e->frame;
        p->is_main |= span_equal_str(p->outermost.function, "<module>") ||
                      span_equal_str(p->outermost.function, "_run_module_as_main");
        p->is_raise = span_starts_with(e->frame.statement, "raise ");
        p->is_retry |= p->is_raise && contains(e->frame.statement, ".retry(");
    }
    add_frame(x, &e->frame, language == TRACE_PYTHON);
}

static void read_own_frame(struct parser *p, struct trace_frame f) {
    if (p->trace->own_package.n == 0 || p->is_skipping)
        return;
    f.origin = own_package_origin(p->trace->own_package, &f);
    f.origin = frame_rules_origin(p->rules, &f);
    if (f.origin == FRAME_APPLICATION)
        add_to(&current(p)->own, &f, false);
}

/* The marks of trace_shorten do not end a run of frames. */
static bool is_omission(struct span block) {
    size_t indent;
    const struct span line = trace_trim_line(take_line(&block), &indent);
    return block.n == 0 && span_starts_with(line, "... ") && span_ends_with(line, " omitted");
}

bool trace_read_chain(struct trace_scanner s, const struct json *rules, struct trace *ret) {
    struct parser p = {.trace = ret, .rules = rules};
    const struct span text = ret->text = s.rest;
    struct span block = span_of(text.p, 0);
    ret->count = 0;
    ret->language = TRACE_NONE;
    ret->own_package.n = 0;
    if (span_ends_with(text, TRACE_KILLED_NOTE))
        s.rest.n = 0;
    for (struct trace_entry e; trace_scan(&s, &e);) {
        if (!e.is_frame) {
            block.n += e.raw.n;
            continue;
        }
        if (ret->language != s.language && s.language == TRACE_JVM)
            ret->own_package = own_package_find(text);
        ret->language = s.language;
        const bool follows_frame = block.p != text.p && (block.n == 0 || is_omission(block));
        if (!follows_frame)
            read_block(&p, block, true);
        read_own_frame(&p, e.frame);
        e.frame.origin = frame_rules_origin(rules, &e.frame);
        read_frame(&p, &e, follows_frame);
        block = span_of(s.rest.p, 0);
    }
    ret->language = s.language;
    read_block(&p, block, false);
    if (ret->language == TRACE_NONE || ret->language == TRACE_NODE)
        read_node_uncaught(&p, block);
    if (ret->language == TRACE_PHP)
        remove_php_locations(ret);
    for (size_t i = 0; i < ret->count && ret->language == TRACE_PYTHON; i++)
        ret->chain[i].message = without_log_records(ret->chain[i].message);
    return ret->count > 0;
}

bool trace_parse_dotnet_headings(struct span text, struct trace *ret) {
    struct parser p = {.trace = ret};
    ret->language = TRACE_DOTNET;
    ret->own_package.n = 0;
    ret->count = 0;
    ret->text = before_word(text, "\n   at ");
    read_exceptions(&p, ret->text, true);
    return ret->count > 0;
}

/* An asyncio timeout cancels its task, so the cancellation is an effect although it comes first. */
const struct trace_exception *trace_root(const struct trace *t) {
    return &t->chain[t->count > 1 &&
                     span_equal_str(t->chain[0].type, "asyncio.exceptions.CancelledError")];
}

const struct trace_frames *trace_key_frames(const struct trace *t,
                                            const struct trace_exception *x) {
    for (size_t i = 0; i < t->count; i++)
        if (t->chain[i].application.count > 0)
            return &x->application;
    return &x->other;
}

const struct trace_frames *trace_shown_frames(const struct trace *t,
                                              const struct trace_exception *x) {
    for (size_t i = 0; i < t->count; i++)
        if (t->chain[i].own.count > 0)
            return &x->own;
    return trace_key_frames(t, x);
}

const struct trace_frame *trace_culprit(const struct trace *t) {
    for (const struct trace_exception *x = t->chain; x < t->chain + t->count; x++) {
        const struct trace_frames *frames = trace_shown_frames(t, x);
        if (frames->count > 0 && frames != &x->other)
            return &frames->items[0];
    }
    return NULL;
}

struct span trace_leading_text(struct span text) {
    text = preamble_read(text).rest;
    struct trace_scanner s = {.rest = text};
    size_t bytes = 0;
    for (struct trace_entry e; trace_scan(&s, &e) && !e.is_frame;)
        bytes += e.raw.n;
    return encoding_trim(span_of(text.p, bytes));
}
