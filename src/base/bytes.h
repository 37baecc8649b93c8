/* Spans (bytes somebody else owns) and growing buffers with a hard maximum. Any thread. */
#pragma once

#include "base/err.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Bytes owned by somebody else; not NUL-terminated. {NULL, 0} is empty. */
struct span {
    const uint8_t *p;
    size_t n;
};

static inline struct span span_of(const void *p, size_t n) {
    return (struct span){.p = p, .n = n};
}

/* Without its NUL; NULL is empty. */
static inline struct span span_str(const char *s) {
    return span_of(s, s != NULL ? strlen(s) : 0);
}

static inline bool span_starts_with(struct span s, const char *prefix) {
    size_t n = strlen(prefix);
    return s.n >= n && memcmp(s.p, prefix, n) == 0;
}

static inline bool span_ends_with(struct span s, const char *suffix) {
    const size_t n = strlen(suffix);
    return s.n >= n && memcmp(s.p + s.n - n, suffix, n) == 0;
}

bool span_starts_with_nocase(struct span s, const char *prefix);
bool span_equal(struct span a, struct span b);
bool span_equal_str(struct span a, const char *s);
bool span_is_one_of(struct span s, const char *const names[]); /* the list ends with NULL */
int span_compare(struct span a, struct span b);                /* by bytes; <0, 0, >0 */

size_t spans_bytes(const struct span *spans, size_t n); /* of all together */
/* Copies what they point to into one piece of memory, which the caller frees, and lets them point
 * there. */
char *spans_keep(struct span *spans, size_t n);

/* True when s is well-formed UTF-8 (no surrogates, no overlong forms). */
bool span_is_utf8(struct span s);

/* The longest prefix of s of at most n bytes that does not cut a UTF-8 sequence in two. */
struct span span_cut_utf8(struct span s, size_t n);
/* Copies as many whole characters as fit into `size` bytes, with a terminating NUL. */
void span_copy_utf8(struct span s, size_t size, char *ret);

/* A growing buffer. `max` is a promise of the caller checked by assert: whoever appends untrusted
 * amounts checks first. */
struct buf {
    uint8_t *p;
    size_t n;
    size_t cap;
    size_t max;
};

void buf_init(struct buf *b, size_t max); /* allocates nothing */
void buf_release(struct buf *b);
void buf_clear(struct buf *b); /* keeps the memory */

/* Releases a scratch buffer that has grown beyond `keep_bytes`. */
static inline void buf_trim(struct buf *b, size_t keep_bytes) {
    if (b->cap > keep_bytes)
        buf_release(b);
}

void buf_enlarge(struct buf *b, size_t n); /* for buf_reserve */

/* Room for n more bytes at the end; the caller fills them and adds to b->n. */
static inline uint8_t *buf_reserve(struct buf *b, size_t n) {
    if (n > 0 ? b->cap - b->n < n : b->p == NULL) /* never returns NULL, even for n = 0 */
        buf_enlarge(b, n);
    return b->p + b->n;
}

static inline void buf_add(struct buf *b, const void *p, size_t n) {
    if (n == 0)
        return;
    memcpy(buf_reserve(b, n), p, n);
    b->n += n;
}

static inline void buf_add_span(struct buf *b, struct span s) {
    buf_add(b, s.p, s.n);
}

static inline void buf_add_str(struct buf *b, const char *s) {
    buf_add(b, s, strlen(s));
}

static inline void buf_add_byte(struct buf *b, uint8_t c) {
    *buf_reserve(b, 1) = c;
    b->n++;
}

void buf_add_u64(struct buf *b, uint64_t v); /* decimal */
void buf_add_i64(struct buf *b, int64_t v);  /* decimal */
void buf_printf(struct buf *b, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Removes the first n bytes. */
void buf_consume(struct buf *b, size_t n);

static inline struct span buf_span(const struct buf *b) {
    return span_of(b->p, b->n);
}
