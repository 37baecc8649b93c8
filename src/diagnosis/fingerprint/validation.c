#include "diagnosis/fingerprint/validation.h"

#include "base/ascii.h"
#include "base/hash.h"
#include "model/dialect/text.h"

static uint64_t hash_path(struct span path) {
    uint64_t hash = 0;
    for (size_t start = 0, end; start < path.n; start = end + 1) {
        size_t digits = 0;
        for (end = start; end < path.n && (is_word(path.p[end]) || path.p[end] == '-'); end++)
            digits += is_digit(path.p[end]);
        if (end > start && !is_digit(path.p[start]) && digits <= 1)
            hash = hash64(span_of(path.p + start, end - start), hash);
    }
    return hash;
}

uint64_t validation_hash_field(struct span message) {
    const struct span list = text_after(message, " validation error");
    const struct span tuple = text_after(list, "'loc': ("),
                      array = text_after(message, "\"path\": [");
    if (tuple.n > 0)
        return hash_path(text_before(tuple, ")"));
    if (array.n > 0)
        return hash_path(text_before(array, "]"));
    /* pydantic prints the path on a line of its own, and indents the description. */
    const struct span lines = text_after(list, "\n");
    const bool is_path = span_starts_with(text_after(lines, "\n"), "  ") && lines.p[0] != ' ';
    return is_path ? hash_path(text_before(lines, "\n")) : 0;
}
