/* Frameworks report errors by qualified class name, so `error:` also matches a source's letters by the simple name.
 * Other letters need the full name: an existing filter must not begin to select more of them. */
#pragma once

#include "base/bytes.h"

/* "IOException" for "java.io.IOException". */
static inline struct span class_simple_name(struct span name) {
    for (size_t i = name.n; i > 0; i--) {
        if (name.p[i - 1] == '.')
            return span_of(name.p + i, name.n - i);
    }
    return name;
}
