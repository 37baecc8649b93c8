#include "model/dialect/exception.h"

#include "base/encoding.h"
#include "model/dialect/text.h"
#include "model/stacktrace/trace.h"

#define CAUSED_BY "\nCaused by: "

static bool is_wrapper(struct span class) {
    static const char *const wrappers[] = {".ListenerExecutionFailedException",
                                           ".TimestampedException",
                                           ".DeserializationException",
                                           ".MessagingException",
                                           ".RetryException",
                                           ".MessageHandlingException"};
    if (!text_starts_with(class, span_str("org.springframework.")))
        return false;
    for (size_t i = 0; i < sizeof wrappers / sizeof wrappers[0]; i++)
        if (text_without_suffix(class, wrappers[i]).p != NULL)
            return true;
    return false;
}

/* Parses "package.Class: message" at the start of a Java stack trace. The message ends at the first frame. */
static bool parse_java(struct span text, struct span *ret_class, struct span *ret_message) {
    text = text_before(text_before(text, "\n\tat "), "\n\t... ");
    while (text.n > 0 && (text.p[text.n - 1] == '\r' || text.p[text.n - 1] == '\n'))
        text.n--;
    struct span class = text_before(text, ": ");
    if (class.n == 0 || memchr(class.p, '.', class.n) == NULL ||
        memchr(class.p, ' ', class.n) != NULL || memchr(class.p, '\n', class.n) != NULL)
        return false;
    *ret_class = class;
    *ret_message = text_after(text, ": ");
    return true;
}

/* Follows the chain of causes to its root. With `unwrap`, the first cause that is no wrapper becomes the error. */
static void read_causes(struct dialect_failure *f, bool unwrap) {
    for (struct span rest = f->texts[DIALECT_TRACE]; rest.n > 0;) {
        struct span cause = text_before(rest, CAUSED_BY), message = {0};
        if (parse_java(cause, &f->root_class, &message) && unwrap) {
            f->texts[DIALECT_ERROR_CLASS] = f->root_class;
            f->texts[DIALECT_ERROR] = message;
            f->texts[DIALECT_TRACE] = rest;
            unwrap = is_wrapper(f->root_class);
        }
        rest = text_after(text_skip(rest, cause.n), CAUSED_BY);
    }
}

void exception_unwrap_java(struct dialect_failure *f) {
    struct span *class = &f->texts[DIALECT_ERROR_CLASS];
    const struct span outer_message = f->texts[DIALECT_ERROR];
    bool is_wrapped = is_wrapper(*class);
    read_causes(f, is_wrapped || class->n == 0);
    if (!is_wrapped || !is_wrapper(*class))
        return;
    /* The trace is missing or truncated. */
    const struct span message = text_after(outer_message, "; ");
    if (f->texts[DIALECT_CAUSE_CLASS].n > 0)
        *class = f->texts[DIALECT_CAUSE_CLASS];
    if (message.p != NULL)
        f->texts[DIALECT_ERROR] = message;
}

void exception_take_first_cause(struct dialect_failure *f) {
    if (f->texts[DIALECT_ERROR_CLASS].n > 0)
        return;
    struct span cause = text_after(f->texts[DIALECT_TRACE], CAUSED_BY);
    if (cause.p == NULL)
        cause = f->texts[DIALECT_TRACE];
    if (cause.p == NULL)
        return;
    size_t n = 0;
    while (n < cause.n && cause.p[n] > ' ' && cause.p[n] != ':')
        n++;
    f->texts[DIALECT_ERROR_CLASS] = span_of(cause.p, n);
}

static struct span first_line(struct span text) {
    return text.n > 0 ? encoding_trim(text_before(text_before(text, "\n"), " ---> ")) : text;
}

static bool is_dotnet_wrapper(struct span class) {
    return span_equal_str(class, "System.AggregateException") ||
           span_equal_str(class, "System.Reflection.TargetInvocationException");
}

void exception_parse_dotnet(struct dialect_failure *f) {
    struct span text = f->texts[DIALECT_TRACE];
    f->texts[DIALECT_ERROR] = first_line(text);
    struct trace t;
    /* A wrapper without an inner exception may quote one in its message. */
    for (int depth = 0; depth < TRACE_CHAIN_MAX && trace_parse_dotnet_headings(text, &t); depth++) {
        const struct trace_exception *x = &t.chain[t.count - 1];
        while (x > t.chain && is_dotnet_wrapper(x->type))
            x--;
        if (!is_dotnet_wrapper(x->type)) {
            f->texts[DIALECT_ERROR_CLASS] = x->type;
            f->texts[DIALECT_ERROR] = first_line(x->message);
            return;
        }
        text = x->message;
    }
}
