#include "cli/policy/setting_names.h"

#include "base/guess.h"
#include "model/policy/fields.h"

#include <string.h>

void setting_names_each(void (*visit)(void *ctx, const char *name), void *ctx) {
    char path[POLICY_PATH_BYTES];
    for (struct policy_row row = {0}; policy_row_next(&row);)
        visit(ctx, policy_row_path(&row, path));
}

static void add_name(void *names, const char *name) {
    buf_add(names, name, strlen(name) + 1);
}

/* The last letter may differ, as in max_retry. */
static bool contains_stem(const char *name, const char *typed) {
    enum { STEM_BYTES_MIN = 5 };
    const size_t n = strlen(typed);
    return n > STEM_BYTES_MIN && memmem(name, strlen(name), typed, n - 1) != NULL;
}

bool setting_name_suggest(const char *typed, struct buf *out) {
    struct buf names = {.max = SIZE_MAX};
    struct guess guess;
    setting_names_each(add_name, &names);
    guess_begin(&guess, typed);
    for (size_t at = 0; at < names.n; at += strlen((const char *)names.p + at) + 1) {
        const char *name = (const char *)names.p + at;
        if (strchr(typed, '.') == NULL || strchr(name, '.') != NULL)
            guess_add(&guess, name);
    }
    const char *best = guess_best(&guess);
    for (size_t at = 0; best == NULL && at < names.n; at += strlen((const char *)names.p + at) + 1)
        if (contains_stem((const char *)names.p + at, typed))
            best = (const char *)names.p + at;
    const bool is_found = best != NULL && strcmp(best, typed) != 0;
    if (is_found)
        buf_add_str(out, best);
    buf_release(&names);
    return is_found;
}
