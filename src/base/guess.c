#include "base/guess.h"

#include <ctype.h>
#include <limits.h>
#include <stdbool.h>
#include <string.h>
#include <strings.h>

enum { WORD_BYTES_MAX = 64 }; /* what is longer was no slip of a finger */

static unsigned least(unsigned a, unsigned b) {
    return a < b ? a : b;
}

static int lower(char c) {
    return tolower((unsigned char)c);
}

/* How many letters to add, leave out, change or swap with their neighbour. */
static unsigned distance(const char *a, size_t a_n, const char *b, size_t b_n) {
    unsigned rows[3][WORD_BYTES_MAX + 1];
    unsigned *before = rows[0], *last = rows[1], *row = rows[2];
    for (size_t j = 0; j <= b_n; j++)
        last[j] = (unsigned)j;
    memcpy(before, last, sizeof rows[0]);
    for (size_t i = 1; i <= a_n; i++) {
        row[0] = (unsigned)i;
        for (size_t j = 1; j <= b_n; j++) {
            bool is_same = lower(a[i - 1]) == lower(b[j - 1]);
            row[j] = least(last[j - 1] + !is_same, least(last[j], row[j - 1]) + 1);
            if (i > 1 && j > 1 && lower(a[i - 1]) == lower(b[j - 2]) &&
                lower(a[i - 2]) == lower(b[j - 1]))
                row[j] = least(row[j], before[j - 2] + 1);
        }
        unsigned *free = before;
        before = last;
        last = row;
        row = free;
    }
    return last[b_n];
}

void guess_begin(struct guess *g, const char *typed) {
    *g = (struct guess){.typed = typed, .distance = UINT_MAX};
}

void guess_add(struct guess *g, const char *word) {
    size_t typed_n = strlen(g->typed), word_n = strlen(word);
    if (typed_n == 0 || typed_n > WORD_BYTES_MAX || word_n > WORD_BYTES_MAX)
        return;
    const unsigned edits = distance(g->typed, typed_n, word, word_n);
    unsigned d = edits;
    /* The beginning of a word, or a word that goes on, is nearer than its length says. */
    size_t shared = typed_n < word_n ? typed_n : word_n;
    if (shared >= 3 && strncasecmp(g->typed, word, shared) == 0)
        d = least(d, 1);
    if (d < g->distance || (d == g->distance && edits == d && g->edits > d)) {
        g->distance = d;
        g->edits = edits;
        g->best = word;
    }
}

const char *guess_best(const struct guess *g) {
    unsigned near = (unsigned)(strlen(g->typed) + 2) / 4; /* of 2 letters one, of 6 two */
    return g->best != NULL && g->distance <= least(near, 3) ? g->best : NULL;
}
