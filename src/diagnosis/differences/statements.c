/* Tests statements about each field, and keeps those that chance may not explain (src/diagnosis/README.md#differences).
 *
 * Each statement gets Fisher's exact test. The statements of one kind about one field form a family. The error rate is
 * divided equally among the families, and then among the statements of each (a weighted Bonferroni correction). */
#include "diagnosis/differences/internal.h"

#include <math.h>
#include <stdlib.h>

#define GAP_MIN 0.2         /* between the shares of letters and of successes */
#define SIZE_FACTOR_MIN 1.5 /* between the median sizes */
#define EXACT_NUMBER_MAX 0x1p53
enum { MATCHING_MIN = 2, CHANGES_MIN = 6, CLUSTER_FACTOR = 3 };
/* An unseen value is notable only if the successes repeat a few values, and hardly any has a value of its own. */
#define REPEATS_MIN 6
#define UNIQUE_SHARE_MAX 0.05

struct tester {
    const struct differences *d;
    const struct finding *among;
    struct buf *findings;
    struct buf members; /* for test_facet */
    uint64_t compared[ROOT_COUNT][SAMPLE_SIDES];
    size_t family_count;
    size_t family_start, family_tests; /* of the current family */
};

static const struct observation *observations_of(const struct sampled_field *f, size_t *ret_count) {
    *ret_count = f->observations.n / sizeof(struct observation);
    return (const void *)f->observations.p;
}

bool sampled_field_is_uniform(const struct sampled_field *field) {
    size_t count, lead = 0, total = 0, same = 0;
    const struct observation *all = observations_of(field, &count);
    uint64_t majority = 0; /* by Boyer and Moore's vote */
    for (size_t i = 0; i < count; i++) {
        if (sample_side_of(all[i].message) != SAMPLE_SUCCESSES)
            continue;
        majority = lead == 0 ? all[i].hashes[FACET_VALUE] : majority;
        lead = all[i].hashes[FACET_VALUE] == majority ? lead + 1 : lead - 1;
        total++;
    }
    for (size_t i = 0; i < count; i++)
        same += sample_side_of(all[i].message) == SAMPLE_SUCCESSES &&
                all[i].hashes[FACET_VALUE] == majority;
    return (double)same >= NEARLY_ALL * (double)total;
}

static bool is_included(const struct tester *t, size_t message) {
    if (t->d->baseline == BASELINE_NONE)
        return sample_side_of(message) == SAMPLE_LETTERS;
    return t->among == NULL || message_set_has(&t->among->messages, message);
}

/* A runs test: counts how often membership changes between consecutive messages of a side. */
bool message_set_is_clustered(const struct differences *d, const struct message_set *set) {
    double members[SAMPLE_SIDES] = {0}, seen[SAMPLE_SIDES] = {0}, changes = 0, expected = 0;
    bool previous[SAMPLE_SIDES] = {0};
    for (size_t i = 0; i < d->sample_sizes[SAMPLE_LETTERS] + d->sample_sizes[SAMPLE_SUCCESSES];
         i++) {
        const size_t m = d->by_arrival[i];
        if (!d->is_compared[ROOT_HEADER][m]) /* its content was not read */
            continue;
        const enum sample_side side = sample_side_of(m);
        const bool is_member = message_set_has(set, m);
        changes += seen[side]++ > 0 && is_member != previous[side];
        members[side] += is_member;
        previous[side] = is_member;
    }
    for (enum sample_side side = 0; side < SAMPLE_SIDES; side++)
        expected += 2 * members[side] * (seen[side] - members[side]) / fmax(seen[side], 1);
    return expected >= CHANGES_MIN && changes * CLUSTER_FACTOR < expected;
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
           (double)matching[SAMPLE_SUCCESSES] / fmax((double)compared[SAMPLE_SUCCESSES], 1);
}

/* A message counts once, however many of its values match. */
static void count_match(const struct tester *t, struct finding *f, size_t message,
                        uint64_t weight) {
    if (!is_included(t, message) ||
        (message != SAMPLE_TALLY && message_set_has(&f->messages, message)))
        return;
    f->matching[sample_side_of(message)] += weight;
    message_set_add(&f->messages, message);
}

/* Tests the statement within `population`, which is all compared messages or a part of them. */
static bool is_significant(struct tester *t, struct finding *f, const uint64_t *population) {
    const uint64_t all = f->matching[SAMPLE_LETTERS] + f->matching[SAMPLE_SUCCESSES];
    f->gap = gap_of(f->matching, t->compared[f->field->root]);
    if (t->d->baseline == BASELINE_NONE)
        return f->gap >= GAP_MIN;
    if (all < MATCHING_MIN || all == population[SAMPLE_LETTERS] + population[SAMPLE_SUCCESSES])
        return false; /* no division into sides could make it a finding, so it needs no share of the error rate */
    t->family_tests++;
    if (f->matching[SAMPLE_LETTERS] < MATCHING_MIN || f->gap < GAP_MIN)
        return false;
    f->p_value = fisher_test(f->matching, population);
    return f->p_value <= ERROR_RATE;
}

static void keep(struct tester *t, struct finding *f) {
    memcpy(f->compared, t->compared[f->field->root], sizeof f->compared);
    f->among = t->among;
    f->order = t->findings->n;
    buf_add(t->findings, f, sizeof *f);
}

static void test(struct tester *t, struct finding *f) {
    if (is_significant(t, f, t->compared[f->field->root]))
        keep(t, f);
}

static void end_family(struct tester *t) {
    size_t count;
    struct finding *findings = findings_of(t->findings, &count);
    for (size_t i = t->family_start; i < count; i++)
        findings[i].p_value *= (double)t->family_tests;
    t->family_count += t->family_tests > 0;
    t->family_start = count;
    t->family_tests = 0;
}

/* -- presence, types and values -------------------------------------------------------------- */

/* A member of an array's items is missing if any item lacks it. Malformed JSON in a string may well contain the member. */
static bool is_missing(const struct sampled_field *f, size_t message) {
    if (f->parent != NULL && message_set_has(&f->parent->plain, message))
        return false;
    return f->occurrences[message] == 0 ||
           (f->is_repeated && f->parent != NULL &&
            f->occurrences[message] < f->parent->occurrences[message]);
}

static void test_presence(struct tester *t, const struct sampled_field *field) {
    struct finding missing = {.field = field, .kind = DIFFERENCE_MISSING};
    struct finding present = {.field = field, .kind = DIFFERENCE_PRESENT};
    for (size_t m = 0; m < SAMPLE_MAX; m++) {
        if (t->d->is_compared[field->root][m] && is_missing(field, m))
            count_match(t, &missing, m, 1);
        if (field->occurrences[m] > 0)
            count_match(t, &present, m, 1);
    }
    test(t, &missing);
    test(t, &present);
    end_family(t);
}

static void test_types(struct tester *t, const struct sampled_field *field) {
    const unsigned types = sampled_field_types(field);
    if (__builtin_popcount(types) < 2 && t->d->baseline != BASELINE_NONE)
        return;
    for (enum field_type type = 0; type < FIELD_TYPE_COUNT; type++) {
        struct finding f = {.field = field, .kind = DIFFERENCE_TYPE, .type = type};
        for (size_t m = 0; m < SAMPLE_MAX; m++)
            if (field->types[m] & 1U << type)
                count_match(t, &f, m, 1);
        test(t, &f);
    }
    end_family(t);
}

struct member {
    uint64_t hash;
    const struct observation *observation;
};

static int compare_members(const void *pa, const void *pb) {
    const struct member *a = pa, *b = pb;
    return a->hash != b->hash ? (a->hash > b->hash) - (a->hash < b->hash)
                              : a->observation->message - b->observation->message;
}

/* Sorts the observations by a facet. `population` receives the messages that could have it. */
static const struct member *list_members(struct tester *t, enum facet facet,
                                         struct finding *population, size_t *ret_count) {
    size_t total, count = 0;
    const struct observation *all = observations_of(population->field, &total);
    struct member *members = (void *)buf_reserve(&t->members, total * sizeof *members);
    for (size_t i = 0; i < total; i++) {
        if (facet == FACET_VALUE || all[i].type == FIELD_STRING)
            count_match(t, population, all[i].message, all[i].weight);
        if (all[i].hashes[facet] != 0 && is_included(t, all[i].message))
            members[count++] = (struct member){all[i].hashes[facet], &all[i]};
    }
    qsort(members, count, sizeof *members, compare_members);
    *ret_count = count;
    return members;
}

/* `unseen` also has the successes whose value no other success has. They estimate how often a value is new by chance. */
static void test_unseen(struct tester *t, struct finding *unseen, const uint64_t *population,
                        const struct message_set *commonest) {
    if ((double)unseen->matching[SAMPLE_SUCCESSES] >
            UNIQUE_SHARE_MAX * (double)population[SAMPLE_SUCCESSES] ||
        !is_significant(t, unseen, population) || message_set_is_clustered(t->d, commonest))
        return;
    unseen->matching[SAMPLE_SUCCESSES] = 0;
    keep(t, unseen);
}

static void test_facet(struct tester *t, const struct sampled_field *field, enum facet facet) {
    static const enum difference_kind kinds[FACET_COUNT] = {DIFFERENCE_VALUE, DIFFERENCE_FORMAT,
                                                            DIFFERENCE_PREFIX, DIFFERENCE_SUFFIX};
    struct finding population = {.field = field}, commonest = {0};
    struct finding unseen = {.field = field,
                             .kind = facet == FACET_VALUE ? DIFFERENCE_UNSEEN_VALUE
                                                          : DIFFERENCE_UNSEEN_FORMAT};
    size_t count, success_values = 0;
    const struct member *all = list_members(t, facet, &population, &count);
    for (size_t first = 0, end = 0; first < count; first = end) {
        const struct observation *example = all[first].observation;
        struct finding f = {.field = field, .kind = kinds[facet]};
        if (sample_side_of(example->message) == SAMPLE_LETTERS)
            f.value = span_of(t->d->texts.p + example->text, example->text_bytes);
        for (; end < count && all[end].hash == all[first].hash; end++)
            count_match(t, &f, all[end].observation->message, all[end].observation->weight);
        if (is_significant(t, &f,
                           facet == FACET_VALUE ? t->compared[field->root] : population.matching))
            keep(t, &f);
        const uint64_t successes = f.matching[SAMPLE_SUCCESSES];
        success_values += successes > 0;
        if (successes > commonest.matching[SAMPLE_SUCCESSES])
            commonest = f;
        if (successes == 0)
            unseen.value = f.value;
        if (successes <= 1) /* a success sorts last */
            for (size_t i = successes == 0 ? first : end - 1; i < end; i++)
                count_match(t, &unseen, all[i].observation->message, 1);
    }
    if (facet <= FACET_FORMAT && field->root <= ROOT_CONTENT_TYPE && success_values > 0 &&
        success_values * REPEATS_MIN <= population.matching[SAMPLE_SUCCESSES])
        test_unseen(t, &unseen, population.matching, &commonest.messages);
    end_family(t);
}

/* Keeps the trait whose presence or absence separates the values of one type best. */
static void test_traits(struct tester *t, const struct sampled_field *field, enum field_type type) {
    size_t count;
    const struct observation *all = observations_of(field, &count);
    struct finding population = {0}, best = {0};
    uint64_t present = 0, absent = 0;
    for (size_t i = 0; i < count; i++) {
        if (all[i].type == type) {
            count_match(t, &population, all[i].message, 1);
            present |= all[i].traits;
            absent |= ~all[i].traits;
        }
    }
    for (uint64_t varying = present & absent; varying != 0; varying &= varying - 1) {
        const enum trait trait = (enum trait)__builtin_ctzll(varying);
        struct finding pair[] = {{.field = field, .kind = DIFFERENCE_NO_TRAIT, .trait = trait},
                                 {.field = field, .kind = DIFFERENCE_TRAIT, .trait = trait}};
        for (size_t i = 0; i < count; i++)
            if (all[i].type == type)
                count_match(t, &pair[all[i].traits >> trait & 1], all[i].message, 1);
        for (struct finding *f = pair; f < pair + 2; f++)
            if (is_significant(t, f, population.matching) && f->gap > best.gap)
                best = *f;
    }
    if (best.field != NULL)
        keep(t, &best);
    end_family(t);
}

static void test_quotes(struct tester *t, const struct sampled_field *field) {
    struct finding f = {.field = field, .kind = DIFFERENCE_QUOTED};
    for (size_t m = 0; m < DIFFERENCES_LETTERS_MAX; m++)
        if (message_set_has(&field->quoted, m))
            count_match(t, &f, m, 1);
    test(t, &f);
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
static size_t list_points(const struct tester *t, const struct finding *f, double sign,
                          struct point ret[static SAMPLE_MAX]) {
    size_t total, count = 0;
    const struct observation *all = observations_of(f->field, &total);
    for (size_t i = 0; i < total; i++) {
        const struct point point = {sign * all[i].number, all[i].message};
        if (all[i].type != f->type || fabs(point.number) > EXACT_NUMBER_MAX ||
            !is_included(t, point.message))
            continue;
        if (count > 0 && ret[count - 1].message == point.message)
            ret[count - 1].number = fmax(ret[count - 1].number, point.number);
        else
            ret[count++] = point;
    }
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
            if (d->streams[a] != d->streams[b] || d->ids[a] == d->ids[b])
                continue;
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
static void test_range(struct tester *t, const struct sampled_field *field, enum field_type type,
                       enum difference_kind kind) {
    struct finding f = {.field = field, .kind = kind, .type = type}, best = f;
    const double sign = kind == DIFFERENCE_AT_LEAST || kind == DIFFERENCE_LENGTH_AT_LEAST ? 1 : -1;
    struct point points[SAMPLE_MAX] = {0};
    const size_t count = list_points(t, &f, sign, points);
    uint64_t population[SAMPLE_SIDES] = {0};
    for (size_t i = 0; i < count; i++)
        population[sample_side_of(points[i].message)]++;
    if (population[SAMPLE_LETTERS] == 0 || population[SAMPLE_SUCCESSES] == 0)
        return;
    for (size_t i = 0; i + 1 < count; i++) {
        count_match(t, &f, points[i].message, 1);
        if (points[i].number <= points[i + 1].number)
            continue;
        t->family_tests++;
        f.bound = sign * points[i].number;
        f.nearest_outside = sign * points[i + 1].number;
        f.gap = gap_of(f.matching, population);
        if (f.gap > best.gap)
            best = f;
    }
    if (best.gap >= GAP_MIN && is_significant(t, &best, population) &&
        (field->root == ROOT_SIZE
             ? is_size_notable(&best, points, count, population[SAMPLE_SUCCESSES])
             : !follows_arrival(t->d, points, count)))
        keep(t, &best);
}

static void test_ranges(struct tester *t, const struct sampled_field *field, enum field_type type) {
    test_range(t, field, type,
               type == FIELD_NUMBER ? DIFFERENCE_AT_LEAST : DIFFERENCE_LENGTH_AT_LEAST);
    test_range(t, field, type,
               type == FIELD_NUMBER ? DIFFERENCE_AT_MOST : DIFFERENCE_LENGTH_AT_MOST);
    end_family(t);
}

/* -- fields ---------------------------------------------------------------------------------- */

static bool is_testable(const struct tester *t, const struct sampled_field *f) {
    const uint64_t *compared = t->compared[f->root];
    if (compared[SAMPLE_LETTERS] == 0 ||
        (compared[SAMPLE_SUCCESSES] == 0 && t->d->baseline != BASELINE_NONE) ||
        (f->depth > 1 && !f->parent->is_on_side[SAMPLE_LETTERS]))
        return false;
    for (const struct sampled_field *outer = f->parent; outer != NULL; outer = outer->parent)
        if (outer->is_masked || outer->is_failure)
            return false;
    return !f->is_failure;
}

static void test_shapes(struct tester *t, const struct sampled_field *f) {
    for (enum facet facet = FACET_FORMAT; facet < FACET_COUNT; facet++)
        test_facet(t, f, facet);
    test_traits(t, f, FIELD_NUMBER);
    test_traits(t, f, FIELD_STRING);
    for (enum field_type type = FIELD_NUMBER; type <= FIELD_OBJECT; type++)
        if (type != FIELD_OBJECT || f->parent != NULL)
            test_ranges(t, f, type);
}

static void test_field(struct tester *t, const struct sampled_field *f) {
    if (f->has_failure_member) {
        test_types(t, f);
        return;
    }
    if ((f->parent != NULL && !f->is_item) || f->root == ROOT_KEY || f->root == ROOT_CONTENT_TYPE)
        test_presence(t, f);
    if (f->is_masked || !f->is_on_side[SAMPLE_LETTERS])
        return;
    test_types(t, f);
    if (f->root == ROOT_SIZE)
        test_ranges(t, f, FIELD_NUMBER);
    else
        test_facet(t, f, FACET_VALUE);
    if (t->d->baseline == BASELINE_NONE)
        test_quotes(t, f);
    else if (f->root <= ROOT_KEY)
        test_shapes(t, f);
}

size_t statements_test(const struct differences *d, const struct finding *among,
                       struct buf *findings) {
    struct tester t = {.d = d, .among = among, .findings = findings, .members.max = SIZE_MAX};
    (void)findings_of(findings, &t.family_start);
    for (enum field_root root = 0; root < ROOT_COUNT; root++) {
        t.compared[root][SAMPLE_SUCCESSES] = is_included(&t, SAMPLE_TALLY) ? d->tallied[root] : 0;
        for (size_t m = 0; m < SAMPLE_MAX; m++)
            t.compared[root][sample_side_of(m)] += d->is_compared[root][m] && is_included(&t, m);
    }
    for (const struct sampled_field *f = d->first; f != NULL; f = f->next)
        if (is_testable(&t, f))
            test_field(&t, f);
    buf_release(&t.members);
    return t.family_count;
}
