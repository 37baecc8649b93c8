#include "model/stacktrace/own_package.h"

#include "model/stacktrace/scan.h"

/* The folders of Maven, Gradle, and Spring Boot's JAR before and since 3.2. Other folders may hold a launcher. */
static bool has_own_location(struct span text) {
    static const char *const folders[] = {"classes", "main", "classes!", "!", NULL};
    const struct span location = after_word(text, "[");
    return contains(location, "/:") && span_is_one_of(before_word(location, "/:"), folders);
}

static bool is_own_class(const struct trace_frame *f) {
    return has_own_location(f->archive) && f->origin != FRAME_RUNTIME &&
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
    for (struct span rest = contains(text, "/:") ? text : (struct span){0}; rest.n > 0;) {
        struct trace_scanner s = {.rest = take_line(&rest), .language = TRACE_JVM};
        struct trace_entry e;
        if (has_own_location(s.rest) && trace_scan(&s, &e) && e.is_frame && is_own_class(&e.frame))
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
