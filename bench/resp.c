#include "resp.h"

#include <stdlib.h>

void resp_add_bulk(struct buf *b, struct span s) {
    buf_add_byte(b, '$');
    buf_add_u64(b, s.n);
    buf_add_str(b, "\r\n");
    buf_add_span(b, s);
    buf_add_str(b, "\r\n");
}

void resp_add_words(struct buf *b, size_t count, const char *const *words) {
    for (size_t i = 0; i < count; i++)
        resp_add_bulk(b, span_str(words[i]));
}

void resp_add_command(struct buf *b, size_t count, const char *const *words) {
    buf_add_byte(b, '*');
    buf_add_u64(b, count);
    buf_add_str(b, "\r\n");
    resp_add_words(b, count, words);
}

/* One element of a reply as RESP2 writes it: its type, its number or length, and for bulk strings its bytes. */
struct element {
    char type;
    long long number;
    struct span bulk;
};

/* 1 and the element, moving *at behind it; 0 when it is not whole; -1 when it is not RESP. */
static int element_next(struct span s, size_t *at, struct element *ret) {
    const uint8_t *p = s.p + *at;
    size_t left = s.n - *at;
    const uint8_t *end = left > 0 ? memchr(p, '\n', left) : NULL;
    if (end == NULL)
        return 0;
    if (strchr("+-:$*", p[0]) == NULL || end < p + 2 || end[-1] != '\r')
        return -1;

    struct element e = {.type = (char)p[0]};
    size_t used = (size_t)(end - p) + 1;
    if (e.type == ':' || e.type == '$' || e.type == '*')
        e.number = strtoll((const char *)p + 1, NULL, 10); /* stops at the \r */
    if (e.type == '$' && e.number >= 0) {
        size_t n = (size_t)e.number;
        if (left - used < n + 2)
            return 0;
        e.bulk = span_of(p + used, n);
        used += n + 2;
    }
    *at += used;
    *ret = e;
    return 1;
}

enum load_verdict resp_walk(struct span s, unsigned replies, bool *ret_failure,
                            void (*f)(void *ctx, unsigned i, struct span bulk), void *ctx) {
    size_t at = 0;
    unsigned bulks = 0;
    for (long long open = replies; open > 0; open--) {
        struct element e;
        int rc = element_next(s, &at, &e);
        if (rc <= 0)
            return rc == 0 ? LOAD_MORE : LOAD_BROKEN;
        if (e.type == '-')
            *ret_failure = true;
        if (e.type == '*' && e.number > 0)
            open += e.number;
        if (e.type == '$' && e.number >= 0 && f != NULL)
            f(ctx, bulks++, e.bulk);
    }
    return at == s.n ? LOAD_TURN : LOAD_BROKEN;
}
