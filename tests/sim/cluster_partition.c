#include "sim/cluster_partition.h"

#include "base/mem.h"

#include <stdlib.h>

#define FLYING_MOST 4000 /* then a producer's queue is full */

void partition_init(struct partition *p, struct rng *rng, const int64_t *now) {
    *p = (struct partition){.rng = rng, .now = now, .is_idempotent = rng_below(rng, 3) != 0};
}

void partition_release(struct partition *p) {
    for (size_t i = 0; i < p->count; i++)
        free(p->stored[i].p);
    for (size_t i = 0; i < p->flying_count; i++)
        free(p->flying[i].p);
    free(p->stored);
    free(p->flying);
}

static bool chance(struct partition *p, uint64_t n) {
    return rng_below(p->rng, n) == 0;
}

static uint8_t *join(struct span key, struct span value) {
    uint8_t *p = mem_grow(NULL, key.n + value.n + 1);
    memcpy(p, key.p, key.n);
    if (value.n > 0)
        memcpy(p + key.n, value.p, value.n);
    return p;
}

/* -- landing -------------------------------------------------------------------------------------- */

static void store(struct partition *p, uint8_t *bytes, size_t key_bytes, size_t n) {
    if (p->count == p->cap) {
        p->cap = p->cap > 0 ? p->cap * 2 : 256;
        p->stored = mem_grow(p->stored, p->cap * sizeof *p->stored);
    }
    /* Markers of transactions take offsets, too. */
    if (p->next > 0 && chance(p, 50))
        p->next += 1 + (int64_t)rng_below(p->rng, 3);
    p->stored[p->count++] =
        (struct stored){.offset = p->next++, .p = bytes, .key_bytes = key_bytes, .bytes = n};
}

void partition_append(struct partition *p, struct span key, struct span value) {
    store(p, join(key, value), key.n, key.n + value.n);
}

void partition_lose(struct partition *p, size_t n) {
    for (; n > 0 && p->count > 0; n--) {
        p->next = p->stored[--p->count].offset;
        free(p->stored[p->count].p);
    }
}

static void fly(struct partition *p, const struct flying *f) {
    if (p->flying_count == p->flying_cap) {
        p->flying_cap = p->flying_cap > 0 ? p->flying_cap * 2 : 64;
        p->flying = mem_grow(p->flying, p->flying_cap * sizeof *p->flying);
    }
    p->flying[p->flying_count++] = *f;
}

static void land(struct partition *p, const struct flying *f) {
    if (!p->is_idempotent && chance(p, 30)) { /* its acknowledgement was lost */
        struct flying again = *f;
        again.p = join(span_of(f->p, f->key_bytes),
                       span_of(f->p + f->key_bytes, f->bytes - f->key_bytes));
        again.due =
            *p->now + (int64_t)rng_below(p->rng, !p->is_calm && chance(p, 10) ? 60000 : 300);
        fly(p, &again);
    }
    store(p, f->p, f->key_bytes, f->bytes);
}

void partition_make_reliable(struct partition *p) {
    p->is_reliable = p->is_idempotent = true;
    for (size_t i = 0; i < p->flying_count; i++)
        p->flying[i].due = *p->now;
}

void partition_turn(struct partition *p) {
    if (*p->now < p->stalled_until || p->flying_count == 0)
        return;
    size_t kept = 0, n = p->flying_count;
    for (size_t i = 0; i < n; i++) {
        struct flying f = p->flying[i];
        if (f.due <= *p->now)
            land(p, &f);
        else
            p->flying[kept++] = f;
    }
    /* what was sent again meanwhile */
    memmove(p->flying + kept, p->flying + n, (p->flying_count - n) * sizeof *p->flying);
    p->flying_count -= n - kept;
}

/* -- a node's line ---------------------------------------------------------------------------------- */

static bool line_send(void *self, struct span key, struct span value) {
    struct line *l = self;
    struct partition *p = l->partition;
    if (l->is_perfect)
        return true; /* the witness has nothing to say */
    if (p->flying_count > FLYING_MOST)
        return false;
    if (p->value_bytes_max > 0 && value.n > p->value_bytes_max)
        return true;
    if (*p->now < p->refuses_until || (!p->is_idempotent && chance(p, 300)))
        return true; /* never seen again */
    int64_t from = l->no_writes_until > *p->now ? l->no_writes_until : *p->now;
    uint64_t late = p->is_calm ? 5 : chance(p, 2000) ? 60000 : chance(p, 30) ? 300 : 5;
    int64_t due = from + 1 + (int64_t)rng_below(p->rng, late);
    if (p->is_idempotent && due < l->last_due)
        due = l->last_due;
    l->last_due = due;
    fly(p, &(struct flying){.line = l->number,
                            .due = due,
                            .p = join(key, value),
                            .key_bytes = key.n,
                            .bytes = key.n + value.n});
    return true;
}

static void line_read_from(void *self, int64_t offset) {
    struct line *l = self;
    l->offset = offset < 0 ? l->partition->first : offset;
    l->has_told_end = false;
}

/* The first record at or behind the offset. */
static const struct stored *find(const struct partition *p, int64_t offset) {
    size_t low = 0, high = p->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (p->stored[middle].offset < offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low < p->count ? &p->stored[low] : NULL;
}

static enum carrier_got line_next(void *self, struct carried *ret) {
    struct line *l = self;
    struct partition *p = l->partition;
    if (!l->is_perfect && (*p->now < l->no_reads_until || chance(p, 8)))
        return CARRIER_NOTHING;
    if (l->offset < p->first || l->offset > p->next)
        return CARRIER_LOST;
    const struct stored *s = find(p, l->offset);
    if (s == NULL) {
        bool is_news = !l->has_told_end;
        l->has_told_end = true;
        return is_news ? CARRIER_END : CARRIER_NOTHING;
    }
    l->has_told_end = false;
    l->offset = s->offset + 1;
    *ret = (struct carried){.offset = s->offset,
                            .key = span_of(s->p, s->key_bytes),
                            .value = span_of(s->p + s->key_bytes, s->bytes - s->key_bytes)};
    if (l->spoil != NULL)
        l->spoil(l->ctx, ret);
    return CARRIER_RECORD;
}

static void line_trim(void *self, int64_t offset) {
    struct partition *p = ((struct line *)self)->partition;
    if (offset <= p->first || p->ignores_trims)
        return;
    size_t gone = 0;
    while (gone < p->count && p->stored[gone].offset < offset)
        free(p->stored[gone++].p);
    p->count -= gone;
    memmove(p->stored, p->stored + gone, p->count * sizeof *p->stored);
    p->first = offset;
    p->trims++;
}

static const char *line_trouble(void *self) {
    (void)self;
    return "the partition is gone";
}

/* The process has ended. Of what it sent last nothing lands, and the rest may be late. */
static void line_free(void *self) {
    struct line *l = self;
    struct partition *p = l->partition;
    uint64_t late = p->is_reliable ? 1 : chance(p, 4) ? 60000 : chance(p, 2) ? 2000 : 1;
    int64_t due = *p->now;
    bool is_lost = false;
    size_t kept = 0;
    for (size_t i = 0; i < p->flying_count; i++) {
        struct flying *f = &p->flying[i];
        if (f->line == l->number) {
            is_lost = (is_lost && p->is_idempotent) || chance(p, 4);
            if (is_lost) {
                free(f->p);
                continue;
            }
            due += (int64_t)rng_below(p->rng, late);
            f->due = f->due > due ? f->due : due;
        }
        p->flying[kept++] = *f;
    }
    p->flying_count = kept;
    free(l);
}

static const struct carrier_calls calls = {.send = line_send,
                                           .read_from = line_read_from,
                                           .next = line_next,
                                           .trim = line_trim,
                                           .trouble = line_trouble,
                                           .free = line_free};

struct carrier line_new(struct partition *p, bool is_perfect) {
    struct line *l = mem_alloc(sizeof *l);
    l->partition = p;
    l->number = ++p->lines;
    l->is_perfect = is_perfect;
    return (struct carrier){.calls = &calls, .self = l};
}
