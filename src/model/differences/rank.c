/* Tests statements about each field, and ranks those that chance cannot explain (docs/decisions/0132-differences.md).
 *
 * Each statement gets Fisher's exact test. The statements of one kind about one field form a family. The error rate is
 * divided equally among the families, and then among the statements of each (a weighted Bonferroni correction). */
#include "model/differences/internal.h"

#include <math.h>
#include <stdlib.h>

#define ERROR_RATE 0.001    /* the chance of any finding in samples that do not differ */
#define GAP_MIN 0.2         /* between the shares of letters and of successes */
#define COVERED_SHARE 0.9   /* of a finding's letters that a better one must have to replace it */
#define SIZE_FACTOR_MIN 1.5 /* between the median sizes */
#define EXACT_NUMBER_MAX 0x1p53
enum { MATCHING_MIN = 2 };

struct ranking {
    const struct differences *d;
    struct buf findings;
    size_t family_count;
    size_t family_start, family_tests; /* of the current family */
};

static struct finding *findings_of(const struct ranking *r, size_t *ret_count) {
    *ret_count = r->findings.n / sizeof(struct finding);
    return (struct finding *)(void *)r->findings.p;
}

static struct observation *observations_of(const struct sampled_field *f, size_t *ret_count) {
    *ret_count = f->observations.n / sizeof(struct observation);
    return (struct observation *)(void *)f->observations.p;
}

/* -- significance ---------------------------------------------------------------------------- */

static double log_choose(uint64_t n, uint64_t k) {
    int sign;
    return lgamma_r((double)n + 1, &sign) - lgamma_r((double)k + 1, &sign) -
           lgamma_r((double)(n - k) + 1, &sign);
}

/* The probability that at least so many of the matching messages are letters, if the sides do not differ. */
static double fisher_test(const uint64_t *matching, const uint64_t *compared) {
    const uint64_t letters = compared[SAMPLE_LETTERS], successes = compared[SAMPLE_SUCCESSES];
    const uint64_t all = matching[SAMPLE_LETTERS] + matching[SAMPLE_SUCCESSES];
    const double total = log_choose(letters + successes, all);
    double p = 0;
    for (uint64_t k = matching[SAMPLE_LETTERS]; k <= letters && k <= all; k++)
        p += exp(log_choose(letters, k) + log_choose(successes, all - k) - total);
    return p;
}

static double gap_of(const uint64_t *matching, const uint64_t *compared) {
    return (double)matching[SAMPLE_LETTERS] / (double)compared[SAMPLE_LETTERS] -
           (double)matching[SAMPLE_SUCCESSES] / (double)compared[SAMPLE_SUCCESSES];
}

static void count_match(struct finding *f, size_t message, uint64_t weight) {
    f->matching[sample_side_of(message)] += weight;
    if (sample_side_of(message) == SAMPLE_LETTERS)
        f->letters[message] = true;
}

/* Tests the statement within `population`, which is all compared messages or a part of them. */
static void test_within(struct ranking *r, struct finding *f, const uint64_t *population) {
    const uint64_t all = f->matching[SAMPLE_LETTERS] + f->matching[SAMPLE_SUCCESSES];
    if (all < MATCHING_MIN || all == population[SAMPLE_LETTERS] + population[SAMPLE_SUCCESSES])
        return; /* no division into sides could make it a finding, so it needs no share of the error rate */
    r->family_tests++;
    f->gap = gap_of(f->matching, r->d->compared[f->field->root]);
    if (f->matching[SAMPLE_LETTERS] < MATCHING_MIN || f->gap < GAP_MIN)
        return;
    f->p_value = fisher_test(f->matching, population);
    f->order = r->findings.n;
    if (f->p_value <= ERROR_RATE)
        buf_add(&r->findings, f, sizeof *f);
}

static void test(struct ranking *r, struct finding *f) {
    test_within(r, f, r->d->compared[f->field->root]);
}

static void end_family(struct ranking *r) {
    size_t count;
    struct finding *findings = findings_of(r, &count);
    for (size_t i = r->family_start; i < count; i++)
        findings[i].p_value *= (double)r->family_tests;
    r->family_count += r->family_tests > 0;
    r->family_start = count;
    r->family_tests = 0;
}

/* -- presence, types and values -------------------------------------------------------------- */

/* A member of an array's items is missing if any item lacks it. */
static bool is_missing(const struct sampled_field *f, size_t message) {
    return f->occurrences[message] == 0 ||
           (f->is_repeated && f->parent != NULL &&
            f->occurrences[message] < f->parent->occurrences[message]);
}

static void test_presence(struct ranking *r, const struct sampled_field *field) {
    struct finding missing = {.field = field, .kind = DIFFERENCE_MISSING};
    struct finding present = {.field = field, .kind = DIFFERENCE_PRESENT};
    for (size_t m = 0; m < SAMPLE_MAX; m++) {
        if (r->d->is_compared[field->root][m] && is_missing(field, m))
            count_match(&missing, m, 1);
        if (field->occurrences[m] > 0)
            count_match(&present, m, 1);
    }
    test(r, &missing);
    test(r, &present);
    end_family(r);
}

static void test_types(struct ranking *r, const struct sampled_field *field) {
    const unsigned types = sampled_field_types(field);
    if (__builtin_popcount(types) < 2)
        return;
    for (enum field_type type = 0; type < FIELD_TYPE_COUNT; type++) {
        struct finding f = {.field = field, .kind = DIFFERENCE_TYPE, .type = type};
        for (size_t m = 0; m < SAMPLE_MAX; m++)
            if (field->types[m] & 1U << type)
                count_match(&f, m, 1);
        test(r, &f);
    }
    end_family(r);
}

static int compare_observations(const void *pa, const void *pb) {
    const struct observation *a = pa, *b = pb;
    return a->hash != b->hash ? (a->hash > b->hash) - (a->hash < b->hash) : a->message - b->message;
}

static void test_values(struct ranking *r, const struct sampled_field *field) {
    size_t count;
    struct observation *all = observations_of(field, &count);
    if (count == 0)
        return;
    qsort(all, count, sizeof *all, compare_observations);
    for (size_t first = 0, i = 0; first < count; first = i) {
        struct finding f = {.field = field, .kind = DIFFERENCE_VALUE};
        if (sample_side_of(all[first].message) == SAMPLE_LETTERS)
            f.value = span_of(r->d->texts.p + all[first].text, all[first].text_bytes);
        for (; i < count && all[i].hash == all[first].hash; i++)
            if (i == first || all[i].message != all[i - 1].message ||
                all[i].message == SAMPLE_TALLY)
                count_match(&f, all[i].message, all[i].weight);
        test(r, &f);
    }
    end_family(r);
}

/* -- ranges ---------------------------------------------------------------------------------- */

struct point {
    double number;
    size_t message;
};

static int compare_descending(const void *pa, const void *pb) {
    const struct point *a = pa, *b = pb;
    return (a->number < b->number) - (a->number > b->number);
}

/* The greatest of each message's numbers times `sign`, in descending order. Returns their count. */
static size_t list_points(const struct sampled_field *field, double sign,
                          struct point ret[static SAMPLE_MAX]) {
    size_t observation_count, count = 0;
    const struct observation *all = observations_of(field, &observation_count);
    for (size_t m = 0; m < SAMPLE_MAX; m++)
        ret[m] = (struct point){(double)NAN, m};
    for (size_t i = 0; i < observation_count; i++)
        if (fabs(all[i].number) <= EXACT_NUMBER_MAX)
            ret[all[i].message].number = fmax(ret[all[i].message].number, sign * all[i].number);
    for (size_t m = 0; m < SAMPLE_MAX; m++)
        if (!isnan(ret[m].number))
            ret[count++] = ret[m];
    qsort(ret, count, sizeof *ret, compare_descending);
    return count;
}

/* True for a counter or a timestamp, whose range would only say when the failures happened. It follows the order of
 * arrival (by Kendall's tau) both within the sides and between them. */
static bool follows_arrival(const struct differences *d, const struct point *points, size_t count) {
    double agreement[2] = {0}, pairs[2] = {0};
    for (size_t i = 0; i < count; i++) {
        for (size_t k = i + 1; k < count; k++) {
            if (points[i].number <= points[k].number)
                continue;
            const size_t a = points[i].message, b = points[k].message;
            const bool is_between = sample_side_of(a) != sample_side_of(b);
            agreement[is_between] += d->ids[a] > d->ids[b] ? 1 : -1;
            pairs[is_between]++;
        }
    }
    return fabs(agreement[0]) > 0.5 * pairs[0] && fabs(agreement[1]) > 0.5 * pairs[1];
}

/* The number at this rank among one side's points. */
static double number_at(const struct point *points, size_t count, enum sample_side side,
                        uint64_t rank) {
    for (size_t i = 0; i < count; i++)
        if (sample_side_of(points[i].message) == side && rank-- == 0)
            return fabs(points[i].number);
    return 0;
}

/* Any other difference also changes the size by a few bytes. */
static bool is_size_notable(const struct finding *f, const struct point *points, size_t count,
                            uint64_t successes) {
    const double a = number_at(points, count, SAMPLE_LETTERS, f->matching[SAMPLE_LETTERS] / 2);
    const double b = number_at(points, count, SAMPLE_SUCCESSES, successes / 2);
    return fmax(a, b) >= SIZE_FACTOR_MIN * fmin(a, b);
}

/* Tries every bound, and keeps the one that separates the sides best. Messages without a number are left out of the
 * test, because presence and type are tested separately. */
static void test_range(struct ranking *r, const struct sampled_field *field,
                       enum difference_kind kind) {
    const double sign = kind == DIFFERENCE_AT_LEAST ? 1 : -1;
    struct point points[SAMPLE_MAX];
    const size_t count = list_points(field, sign, points);
    uint64_t population[SAMPLE_SIDES] = {0};
    for (size_t i = 0; i < count; i++)
        population[sample_side_of(points[i].message)]++;
    if (population[SAMPLE_LETTERS] == 0 || population[SAMPLE_SUCCESSES] == 0)
        return;
    struct finding f = {.field = field, .kind = kind}, best = f;
    for (size_t i = 0; i + 1 < count; i++) {
        count_match(&f, points[i].message, 1);
        if (points[i].number <= points[i + 1].number)
            continue;
        r->family_tests++;
        f.bound = sign * points[i].number;
        f.gap = gap_of(f.matching, population);
        if (f.gap > best.gap)
            best = f;
    }
    if (best.gap >= GAP_MIN &&
        (field->root == ROOT_SIZE
             ? is_size_notable(&best, points, count, population[SAMPLE_SUCCESSES])
             : !follows_arrival(r->d, points, count)))
        test_within(r, &best, population);
}

/* -- ranking --------------------------------------------------------------------------------- */

static bool is_within_masked(const struct sampled_field *f) {
    for (f = f->parent; f != NULL; f = f->parent)
        if (f->is_masked)
            return true;
    return false;
}

static void test_field(struct ranking *r, const struct sampled_field *f) {
    const uint64_t *compared = r->d->compared[f->root];
    if (compared[SAMPLE_LETTERS] == 0 || compared[SAMPLE_SUCCESSES] == 0 || is_within_masked(f))
        return;
    if ((f->parent != NULL && !f->is_item) || f->root == ROOT_KEY || f->root == ROOT_CONTENT_TYPE)
        test_presence(r, f);
    if (f->is_masked)
        return;
    test_types(r, f);
    if (f->root != ROOT_SIZE)
        test_values(r, f);
    if (f->root != ROOT_PARTITION) {
        test_range(r, f, DIFFERENCE_AT_LEAST);
        test_range(r, f, DIFFERENCE_AT_MOST);
        end_family(r);
    }
}

static int compare_findings(const void *pa, const void *pb) {
    const struct finding *a = pa, *b = pb;
    if (a->gap > b->gap || a->gap < b->gap)
        return a->gap > b->gap ? -1 : 1;
    if (a->field->root != b->field->root)
        return (int)a->field->root - (int)b->field->root;
    if (a->field->depth != b->field->depth) /* an object's presence stands for all its members */
        return (int)a->field->depth - (int)b->field->depth;
    if (a->kind != b->kind)
        return (int)a->kind - (int)b->kind;
    return (a->order > b->order) - (a->order < b->order);
}

static bool includes(const struct sampled_field *outer, const struct sampled_field *f) {
    if (outer->root == ROOT_VERSION && f->root == ROOT_WORKER)
        return true;
    while (f != NULL && f != outer)
        f = f->parent;
    return f != NULL;
}

/* True if `f` only repeats a better finding, as "address.zip is missing" repeats "address is missing". */
static bool repeats(const struct finding *f, const struct finding *better) {
    size_t shared = 0;
    for (size_t m = 0; m < DIFFERENCES_LETTERS_MAX; m++)
        shared += f->letters[m] && better->letters[m];
    return (includes(better->field, f->field) || includes(f->field, better->field)) &&
           (double)shared >= COVERED_SHARE * (double)f->matching[SAMPLE_LETTERS];
}

size_t differences_rank(struct differences *d, const struct difference **ret) {
    struct ranking r = {.d = d, .findings.max = SIZE_MAX};
    for (const struct sampled_field *f = d->first; f != NULL; f = f->next)
        test_field(&r, f);
    size_t count, kept = 0;
    struct finding *findings = findings_of(&r, &count);
    if (count > 0)
        qsort(findings, count, sizeof *findings, compare_findings);
    for (size_t i = 0; i < count && kept < DIFFERENCES_MAX; i++) {
        bool is_shown = findings[i].p_value * (double)r.family_count <= ERROR_RATE;
        for (size_t k = 0; k < kept && is_shown; k++)
            is_shown = !repeats(&findings[i], &findings[k]);
        if (is_shown)
            findings[kept++] = findings[i];
    }
    for (size_t i = 0; i < kept; i++) {
        struct difference *result = &d->results[i];
        result->kind = findings[i].kind;
        memcpy(result->matching, findings[i].matching, sizeof result->matching);
        memcpy(result->compared, d->compared[findings[i].field->root], sizeof result->compared);
        d->result_texts[i] = finding_describe(&findings[i], result);
    }
    buf_release(&r.findings);
    *ret = d->results;
    return kept;
}
