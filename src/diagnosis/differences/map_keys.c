/* JSON does not tell a record from a map, whose keys are data. Only a member with many rare siblings of one type counts as a key,
 * because a trigger must name an optional field (src/alerts/README.md#alerts). */
#include "diagnosis/differences/internal.h"

#include "diagnosis/differences/mentions.h"

#define RARE_SHARE_MAX 0.2
enum { RARE_SIBLINGS_MIN = 8 };

/* Of the messages from the index `first` on that have the field's parent, the share that has the field. */
static double share_from(const struct sampled_field *f, size_t first) {
    size_t with_parent = 0, with_field = 0;
    for (size_t m = first; m < SAMPLE_MAX; m++) {
        with_parent += f->parent->occurrences[m] > 0;
        with_field += f->occurrences[m] > 0;
    }
    return with_parent > 0 ? (double)with_field / (double)with_parent : 0;
}

static bool has_siblings_of_a_map(const struct sampled_field *f) {
    size_t rare = 0;
    unsigned types = 0;
    for (const struct sampled_field *s = f->parent->first_child; s != NULL; s = s->next_sibling) {
        if (s == f)
            continue;
        const double share = share_from(s, 0);
        rare += share <= RARE_SHARE_MAX;
        if (share < NEARLY_ALL)
            types |= sampled_field_types(s) & ~(1U << FIELD_NULL);
    }
    return rare >= RARE_SIBLINGS_MIN && __builtin_popcount(types) <= 1;
}

bool sampled_field_is_map_key(const struct differences *d, const struct sampled_field *field) {
    const struct span name = sampled_field_name(field);
    const bool is_header_name = field->root == ROOT_HEADER && field->depth == 1;
    if (field->parent == NULL || field->is_item || is_header_name ||
        share_from(field, DIFFERENCES_LETTERS_MAX) >= NEARLY_ALL ||
        words_contain(buf_span(&d->line_words), name))
        return false;
    return has_siblings_of_a_map(field);
}
