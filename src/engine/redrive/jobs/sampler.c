#include "engine/redrive/jobs/sampler.h"

#include "base/mem.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    STRATA_MAX = 64,    /* the last one takes all further causes */
    RARE_DIVISOR = 50,  /* a stratum with less than 2% of the letters gets no spare pick */
    GOLDEN_RATIO = 618, /* in thousandths */
};

struct stratum {
    uint64_t key;
    uint64_t count, quota;
    uint64_t seen, picked;
};

struct tier {
    struct stratum strata[STRATA_MAX];
    size_t stratum_count;
    uint64_t count;
};

struct sampler {
    struct tier fresh, redriven; /* the latter is used only if the former is too small */
    size_t size, pick_count;
    struct sample_letter picks[];
};

struct sampler *sampler_new(size_t size) {
    struct sampler *s = mem_alloc(sizeof *s + size * sizeof *s->picks);
    s->size = size;
    return s;
}

static struct stratum *find_stratum(struct tier *t, uint64_t key) {
    for (size_t i = 0; i < t->stratum_count; i++)
        if (t->strata[i].key == key)
            return &t->strata[i];
    if (t->stratum_count < STRATA_MAX)
        t->strata[t->stratum_count++].key = key;
    return &t->strata[t->stratum_count - 1];
}

void sampler_count(struct sampler *s, uint64_t stratum, bool was_redriven) {
    struct tier *t = was_redriven ? &s->redriven : &s->fresh;
    find_stratum(t, stratum)->count++;
    t->count++;
}

/* Moves a pick from the stratum with the most picks to the largest one without any. */
static void give_spare_pick(struct tier *t) {
    struct stratum *from = t->strata, *to = NULL;
    for (struct stratum *s = t->strata; s < t->strata + t->stratum_count; s++) {
        if (s->quota > from->quota)
            from = s;
        if (s->quota == 0 && (!to || s->count > to->count))
            to = s;
    }
    if (to && from->quota > 1 && to->count * RARE_DIVISOR >= t->count) {
        from->quota--;
        to->quota++;
    }
}

/* Rounding the running total gives many small strata their joint share. */
static void allot_tier(struct tier *t, uint64_t size, size_t spare) {
    uint64_t counted = 0, allotted = 0;
    for (struct stratum *s = t->strata; s < t->strata + t->stratum_count; s++) {
        counted += s->count;
        s->quota = (counted * size + t->count / 2) / t->count - allotted;
        allotted += s->quota;
        if (s->quota > 0 && s->count * size < t->count && spare > 0)
            spare--;
    }
    for (; spare > 0; spare--)
        give_spare_pick(t);
}

void sampler_allot(struct sampler *s, size_t spare) {
    const uint64_t fresh = MIN(s->size, s->fresh.count);
    allot_tier(&s->fresh, fresh, spare);
    allot_tier(&s->redriven, MIN(s->size - fresh, s->redriven.count), spare);
}

/* One pick from each of `quota` equal ranges. Equal offsets in them could coincide with a periodic fault. */
static uint64_t next_position(const struct stratum *s) {
    const uint64_t start = s->picked * s->count / s->quota;
    const uint64_t end = (s->picked + 1) * s->count / s->quota;
    return start + (end - start) * (s->picked * GOLDEN_RATIO % 1000) / 1000;
}

bool sampler_wants(struct sampler *s, uint64_t stratum, bool was_redriven) {
    struct stratum *found = find_stratum(was_redriven ? &s->redriven : &s->fresh, stratum);
    const bool is_wanted = found->picked < found->quota && found->seen == next_position(found);
    found->seen++;
    found->picked += is_wanted;
    return is_wanted;
}

void sampler_pick(struct sampler *s, struct sample_letter letter) {
    if (letter.key)
        letter.id = letter.rank = UINT64_MAX;
    s->picks[s->pick_count++] = letter;
}

size_t sampler_pick_count(const struct sampler *s) {
    return s->pick_count;
}

static int compare_letters(const void *left, const void *right) {
    const struct sample_letter *a = left, *b = right;
    if (a->rank != b->rank)
        return a->rank < b->rank ? -1 : 1;
    return (a->id > b->id) - (a->id < b->id);
}

void sampler_offer(struct sampler *s, struct sample_letter letter) {
    struct sample_letter *last = NULL;
    for (struct sample_letter *p = s->picks; letter.key && p < s->picks + s->pick_count; p++)
        if (p->key == letter.key && (!last || compare_letters(p, last) > 0))
            last = p;
    if (last && compare_letters(&letter, last) < 0)
        *last = letter;
}

void sampler_finish(struct sampler *s, uint64_t *ret_ids) {
    qsort(s->picks, s->pick_count, sizeof *s->picks, compare_letters);
    for (size_t i = 0; i < s->pick_count; i++)
        ret_ids[i] = s->picks[i].id;
}
