#include "model/stacktrace/own_package.h"

#include "model/stacktrace/scan.h"

/* The folders of Maven, Gradle, and Spring Boot's JAR before and since 3.2. Other folders may hold a launcher. */
static bool ends_with_own_folder(struct span text) {
    return span_ends_with(text, "[classes") || span_ends_with(text, "[main") ||
           span_ends_with(text, "[classes!") || span_ends_with(text, "[!");
}

static bool is_own_class(const struct trace_frame *f) {
    return ends_with_own_folder(before_word(f->archive, "/:")) && f->origin != FRAME_RUNTIME &&
           !frame_is_generated_class(f);
}

/* "com.shop." of com.shop.web.Orders, and "shop." of shop.web.Orders. */
static struct span organization_of(struct span function) {
    static const char *const domains[] = {"com", "org", "net", NULL};
    const struct span first = before_word(function, ".");
    const bool is_domain = first.n == 2 || span_is_one_of(first, domains);
    const struct span rest = after_word(is_domain ? after_word(function, ".") : function, ".");
    return span_of(function.p, function.n - rest.n);
}

struct span own_package_find(struct span text) {
    for (struct span before; (before = before_word(text, "/:")).n < text.n;
         (void)take_line(&text)) {
        const uint8_t *newline = memrchr(before.p, '\n', before.n);
        text = skip_bytes(text, newline != NULL ? (size_t)(newline + 1 - before.p) : 0);
        struct trace_scanner s = {.rest = text, .language = TRACE_JVM};
        struct trace_entry e;
        if (ends_with_own_folder(before) && trace_scan(&s, &e) && e.is_frame &&
            is_own_class(&e.frame))
            return organization_of(e.frame.function);
    }
    return (struct span){0};
}

enum frame_origin own_package_origin(struct span package, const struct trace_frame *f) {
    if (is_own_class(f))
        return FRAME_APPLICATION;
    const bool is_dependency = f->origin == FRAME_APPLICATION && frame_is_in_versioned_jar(f) &&
                               !span_equal(organization_of(f->function), package);
    return is_dependency ? FRAME_LIBRARY : f->origin;
}
