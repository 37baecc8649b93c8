#include "cli/shared/assignment.h"

#include "base/encoding.h"

#include <string.h>

/* What stands before and behind a sign of the item. */
static void cut_at(const char *item, const char *sign, struct span *ret_name,
                   struct span *ret_value) {
    *ret_name = span_of(item, (size_t)(sign - item));
    *ret_value = span_str(sign + 1);
}

/* The colon of NAME: VALUE. One with an equals sign further on may belong to the name (urn:id=7),
 * unless something is between them that a header's name has not (RFC 9110, 5.6.2). */
static const char *find_colon(const char *item, const char *equals) {
    const char *colon = strchr(item, ':');
    if (colon == NULL || equals == NULL)
        return colon;
    const char *end = strpbrk(colon + 1, " \t\"(),/;<>?@[\\]{}=");
    return colon < equals && end < equals ? colon : NULL;
}

bool assignment_of_header(const char *item, struct span *ret_name, struct span *ret_value) {
    const char *equals = strchr(item, '='), *colon = find_colon(item, equals);
    if (colon == NULL && equals == NULL)
        return false;
    struct span name, value;
    cut_at(item, colon != NULL ? colon : equals, &name, &value);
    struct span trimmed = encoding_trim(name);
    if (trimmed.n == 0)
        return false;
    *ret_name = trimmed;
    *ret_value = colon != NULL || trimmed.n < name.n ? encoding_trim(value) : value;
    return true;
}

static const char *find_equals(const char *item) {
    bool is_quoted = false;
    for (const char *p = item; *p != '\0'; p++) {
        if (*p == '=' && !is_quoted)
            return p;
        if (is_quoted && *p == '\\' && p[1] != '\0')
            p++;
        else if (*p == '"')
            is_quoted = !is_quoted;
    }
    return is_quoted ? strchr(item, '=') : NULL; /* a quote that is not closed is none */
}

bool assignment_of_path(const char *item, struct span *ret_path, struct span *ret_value) {
    const char *equals = find_equals(item);
    if (equals == NULL)
        return false;
    struct span path, value;
    cut_at(item, equals, &path, &value);
    *ret_path = encoding_trim(path);
    *ret_value = encoding_trim(value);
    return true;
}
