/* A short text of the engine's, such as a queue's name, kept over further calls. */
#pragma once

#include "base/bytes.h"
#include "base/limits.h"

#include <assert.h>
#include <string.h>

struct kept {
    size_t n;
    uint8_t p[LIMIT_QUEUE_NAME];
};

static inline void keep(struct kept *k, struct span text) {
    assert(text.n <= sizeof k->p);
    k->n = text.n;
    if (text.n > 0)
        memcpy(k->p, text.p, text.n);
}

static inline struct span kept(const struct kept *k) {
    return span_of(k->p, k->n);
}
