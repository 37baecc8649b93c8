#include "app/certificate_names.h"

#include "net/tls.h"

#include <stdio.h>

#define SHOWN_NAMES_MAX 3
#define SHOWN_NAME_BYTES_MAX 64

/* Removes the first name from the list. NULL if the list is empty. */
static const char *take_name(struct span *list) {
    if (list->n == 0)
        return NULL;
    const char *name = (const char *)list->p;
    const size_t bytes = strlen(name) + 1;
    *list = span_of(list->p + bytes, list->n - bytes);
    return name;
}

/* A wildcard stands for exactly one label. */
static bool covers(const char *pattern, const char *name) {
    const char *domain = strchr(name, '.');
    return strcmp(pattern, name) == 0 || (pattern[0] == '*' && domain != NULL && domain != name &&
                                          strcmp(pattern + 1, domain) == 0);
}

static bool have_common_name(struct span a, struct span b) {
    for (const char *x = take_name(&a); x != NULL; x = take_name(&a)) {
        struct span rest = b;
        for (const char *y = take_name(&rest); y != NULL; y = take_name(&rest)) {
            if (covers(x, y) || covers(y, x))
                return true;
        }
    }
    return false;
}

void certificate_names_reloaded(struct certificate_names *n, const struct tls_context *before,
                                const struct tls_context *after) {
    struct buf replaced = {.max = SIZE_MAX};
    tls_context_names(before, &replaced);
    buf_release(&n->current);
    buf_init(&n->current, SIZE_MAX);
    tls_context_names(after, &n->current);
    const struct span current = buf_span(&n->current);
    if (after == NULL || (replaced.n == 0 && current.n == 0) ||
        have_common_name(current, buf_span(&replaced)) ||
        have_common_name(current, buf_span(&n->former))) {
        buf_release(&n->former);
    } else if (n->former.n == 0) {
        buf_init(&n->former, SIZE_MAX);
        buf_add_span(&n->former, buf_span(&replaced));
    }
    buf_release(&replaced);
}

static void describe(struct span list, char ret[static CERTIFICATE_NAMES_SIZE]) {
    struct buf text = {.max = SIZE_MAX};
    size_t count = 0;
    for (const char *name = take_name(&list); name != NULL; name = take_name(&list)) {
        if (++count <= SHOWN_NAMES_MAX)
            buf_printf(&text, "%s%.*s%s", count > 1 ? ", " : "", SHOWN_NAME_BYTES_MAX, name,
                       strlen(name) > SHOWN_NAME_BYTES_MAX ? "..." : "");
    }
    if (count > SHOWN_NAMES_MAX)
        buf_printf(&text, " and %zu more", count - SHOWN_NAMES_MAX);
    buf_add_byte(&text, '\0');
    snprintf(ret, CERTIFICATE_NAMES_SIZE, "%s", (const char *)text.p);
    buf_release(&text);
}

void certificate_names_describe(const struct certificate_names *n,
                                struct certificate_status *status) {
    describe(buf_span(&n->former), status->former_names);
    describe(buf_span(&n->current), status->new_names);
}

void certificate_names_release(struct certificate_names *n) {
    buf_release(&n->former);
    buf_release(&n->current);
}
