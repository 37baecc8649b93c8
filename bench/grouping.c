/* Groups the failures on standard input as a queue would, and prints the number, culprit and title of each one's
 * group. A failure is its error class, message and detail, each followed by a NUL. Standard error gets the mean
 * processor time for a failure whose group exists. Run it through grouping.py. */
#include "diagnosis/fingerprint/cause.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { GROUPS_MAX = 10000, ROUNDS = 20 };

struct known {
    struct failure_cause cause;
    struct buf title;
};

static struct known groups[GROUPS_MAX];
static size_t group_count;

static struct known *find(uint64_t key) {
    for (size_t i = 0; i < group_count; i++)
        if (groups[i].cause.key == key)
            return &groups[i];
    return NULL;
}

static struct known *join(const struct failure_facts *facts, struct buf *title) {
    if (group_count == GROUPS_MAX)
        exit(1);
    struct failure_cause *c = &groups[group_count].cause;
    struct cause_search search = {.cause = c};
    cause_read(facts, c);
    bool has_variable = false;
    if (find(c->key) == NULL) {
        for (size_t i = group_count; i-- > 0;)
            if (cause_search_offer(&search, groups[i].cause.key, &groups[i].cause.signature))
                break;
        has_variable = cause_search_finish(&search);
    }
    struct known *g = find(c->key);
    if (g == NULL) {
        g = &groups[group_count++];
        buf_init(&g->title, FINGERPRINT_TITLE_MAX);
        cause_title(c, false, &g->title);
        return g;
    }
    if (search.is_new_variable) {
        memcpy(g->cause.pattern_bytes, c->pattern_bytes, sizeof c->pattern_bytes);
        g->cause.signature.pattern.n = c->signature.pattern.n;
    }
    cause_title_merge(c, buf_span(&g->title), has_variable, title);
    buf_clear(&g->title);
    buf_add_span(&g->title, buf_span(title));
    return g;
}

static double processor_us(void) {
    struct timespec t;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

int main(void) {
    char *parts[3] = {0};
    size_t sizes[3] = {0}, count = 0;
    struct buf title = {.max = FINGERPRINT_TITLE_MAX};
    double us = 0;
    while (getdelim(&parts[0], &sizes[0], 0, stdin) > 0 &&
           getdelim(&parts[1], &sizes[1], 0, stdin) > 0 &&
           getdelim(&parts[2], &sizes[2], 0, stdin) > 0) {
        const struct failure_facts facts = {.error_class = span_str(parts[0]),
                                            .error = span_str(parts[1]),
                                            .detail = span_str(parts[2])};
        const struct known *g = join(&facts, &title);
        printf("%zu\t%.*s\t%.*s\n", (size_t)(g - groups), (int)g->cause.culprit.n,
               (const char *)g->cause.culprit_bytes, (int)g->title.n, (const char *)g->title.p);
        const double start = processor_us();
        for (int i = 0; i < ROUNDS; i++, count++) {
            struct failure_cause c;
            cause_read(&facts, &c);
            cause_title_merge(&c, buf_span(&g->title), false, &title);
        }
        us += processor_us() - start;
    }
    fprintf(stderr, "%.1f\n", count > 0 ? us / (double)count : 0);
    for (size_t i = 0; i < 3; i++)
        free(parts[i]);
    buf_release(&title);
    return 0;
}
