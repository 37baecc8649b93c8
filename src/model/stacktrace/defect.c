#include "model/stacktrace/defect.h"

#include "base/glob.h"
#include "model/stacktrace/trace.h"

#include <string.h>

/* Names without their package. It omits the errors of parsers, which also read a proxy's error page, and those that connection pools
 * throw, such as IllegalStateException and NoSuchElementException. docs/reference/delivery.md has the same list. */
static const char *const defects[] = {
    /* Validation */
    "*ValidationError", "*ValidationErrors", "*ValidationException", "ConstraintViolationException",
    "RecordInvalid", "ZodError",
    /* Python, JavaScript, Ruby and PHP */
    "ArgumentError", "AssertionError", "AttributeError", "DivisionByZeroError", "IndexError",
    "InvalidOperation", "KeyError", "NameError", "NoMethodError", "RangeError", "ReferenceError",
    "TypeError", "UnboundLocalError", "Unicode*Error", "ValueError", "ZeroDivisionError",
    /* The JVM */
    "ArithmeticException", "ClassCastException", "IllegalArgumentException",
    "*IndexOutOfBoundsException", "NullPointerException", "NumberFormatException",
    /* .NET */
    "ArgumentException", "ArgumentNullException", "ArgumentOutOfRangeException",
    "DivideByZeroException", "FormatException", "IndexOutOfRangeException", "InvalidCastException",
    "KeyNotFoundException", "NullReferenceException", NULL};

static bool is_listed(struct span type) {
    size_t start = type.n;
    while (start > 0 && strchr(".:\\$", type.p[start - 1]) == NULL)
        start--;
    for (const char *const *name = defects; start < type.n && *name != NULL; name++)
        if (glob_match(span_str(*name), span_of(type.p + start, type.n - start)))
            return true;
    return false;
}

bool error_is_defect(struct span error_class, struct span trace) {
    struct trace t;
    if (trace.n == 0 || !trace_parse(trace, &t) || trace_root(&t)->type.n == 0)
        return is_listed(error_class);
    const struct trace_exception *root = trace_root(&t);
    /* Go's have no class. */
    return is_listed(root->type) ||
           (t.language == TRACE_GO && span_starts_with(root->message, "runtime error: "));
}
