/* The matcher for copies: a table, and a comparison with the rankings of release 0.7. */
#include "check.h"
#include "model/dialect/copy_match.h"

#define ORIGIN COPY_FIND_ORIGIN
#define JOB COPY_FIND_PREDECESSOR
#define NONE COPY_MATCH_NONE, 0
#define ONE(index) COPY_MATCH_ONE, (index)
#define AMBIGUOUS COPY_MATCH_AMBIGUOUS, 0
#define IN(queue, k) .owner = (queue), .kind = COPY_##k
#define A IN(1, FAILURE)
#define B IN(2, FAILURE)

/* The candidates are in order of delivery. */
static const struct row {
    enum copy_question question;
    enum copy_verdict verdict;
    uint32_t first;
    struct copy_candidate candidates[3];
} rows[] = {
    {ORIGIN, NONE, {{0}}},
    {ORIGIN, ONE(0), {{A}}},
    {ORIGIN, ONE(0), {{A}, {A}}},
    {ORIGIN, AMBIGUOUS, {{A}, {B}}},
    {ORIGIN, AMBIGUOUS, {{A}, {B}, {A}}},
    {ORIGIN, ONE(1), {{A, .is_redriven = true}, {B, .is_held_by_publisher = true}}},
    {ORIGIN, ONE(1), {{A, .labels.different = 1}, {B, .labels.equal = 1}}},
    {ORIGIN, AMBIGUOUS, {{A, .labels.different = 1}, {B}}},
    {ORIGIN, AMBIGUOUS, {{A, .labels = {1, 2}}, {B, .labels = {2, 1}}}},
    {ORIGIN, ONE(1), {{A, .uses_other_lot = true}, {B}}},
    {ORIGIN, ONE(0), {{A, .uses_other_lot = true}}},
    {ORIGIN, NONE, {{A, .is_forbidden = true, .is_held_by_publisher = true}, {B}}},
    {ORIGIN, NONE, {{A, .is_other_subscriber = true}}},
    {ORIGIN, ONE(0), {{A, .is_other_subscriber = true, .is_routed_for = true}}},
    {ORIGIN, ONE(1), {{A, .is_in_relay = true, .is_redriven = true}, {B}}},
    {ORIGIN, ONE(1), {{A, .is_in_x_death = true}, {B, .is_redriven = true}}},
    {ORIGIN, ONE(2), {{A}, {A}, {B, .is_in_x_death = true}}},
    {ORIGIN, ONE(1), {{A, .is_unlisted = true}, {B}}},
    {ORIGIN, ONE(0), {{A, .is_unlisted = true}}},
    {ORIGIN, ONE(0), {{A, .is_unlisted = true, .is_redriven = true}, {B}}},
    {ORIGIN, ONE(0), {{A, .is_unlisted = true, .is_in_x_death = true}, {B}}},
    {ORIGIN, ONE(1), {{A, .is_unlisted = true, .is_redriven = true}, {B, .is_redriven = true}}},
    {JOB, NONE, {{IN(1, UNRELATED)}}},
    {JOB, NONE, {{A, .is_other_subscriber = true}}},
    {JOB, ONE(0), {{A, .job = 1}, {A, .job = 1}}},
    {JOB, AMBIGUOUS, {{A, .job = 1}, {A, .job = 2}}},
    {JOB, AMBIGUOUS, {{A}, {A, .job = 1}}},
    {JOB, AMBIGUOUS, {{A, .job = 1}, {B, .job = 1}}},
    {JOB, ONE(1), {{A, .has_same_ids = true}, {IN(2, RETRY)}}},
    {JOB, ONE(1), {{A, .is_with_listener = true}, {B, .has_same_ids = true}}},
    {JOB, ONE(1), {{A}, {B, .is_with_listener = true, .has_earlier_copy = true}}},
    {JOB, ONE(1), {{A, .has_earlier_copy = true}, {B}}},
    {JOB, ONE(1), {{A}, {B, .is_named = true}}},
    {JOB, ONE(0), {{IN(1, SUSPECT)}, {IN(2, UNRELATED)}}},
    {JOB, NONE, {{IN(1, SUSPECT)}, {IN(2, UNRELATED), .is_returned_to = true}}},
    {JOB, ONE(0), {{A}, {IN(2, UNRELATED), .is_returned_to = true}}},
};

static void each_row_holds_in_any_order(void) {
    for (size_t r = 0; r < sizeof rows / sizeof *rows; r++) {
        const struct row *row = &rows[r];
        uint32_t count = 0;
        while (count < 3 && row->candidates[count].owner != 0)
            count++;
        for (uint32_t shift = 0; shift < 3; shift++) {
            struct copy_candidate all[3] = {{0}};
            for (uint32_t i = 0; i < count; i++) {
                all[(i + shift) % count] = row->candidates[i];
                all[(i + shift) % count].sequence = i;
            }
            size_t best;
            const enum copy_verdict verdict = copy_match_decide(row->question, all, count, &best);
            const bool holds =
                verdict == row->verdict && (best == 0 || all[0].sequence == row->first);
            if (!holds)
                printf("# row %zu\n", r);
            CHECK(holds);
        }
    }
}

enum { COMBINATIONS = (COPY_RETRY + 1) << 6 };

static struct copy_candidate combination(unsigned n, uint64_t owner) {
    return (struct copy_candidate){.owner = owner,
                                   .is_in_relay = n & 1,
                                   .is_redriven = n & 2,
                                   .is_in_x_death = n & 4,
                                   .has_same_ids = n & 8,
                                   .is_with_listener = n & 16,
                                   .has_earlier_copy = n & 32,
                                   .kind = (enum copy_kind)(n >> 6)};
}

/* 0 for a candidate that it excluded. */
static unsigned released_rank(enum copy_question question, const struct copy_candidate *c) {
    if (question == ORIGIN)
        return c->is_in_relay ? 1 : c->is_redriven ? 4 : c->is_in_x_death ? 3 : 2;
    if (c->kind == COPY_UNRELATED)
        return 0;
    return 8U * c->kind + 4U * c->has_same_ids + 2U * c->is_with_listener + !c->has_earlier_copy;
}

static bool agrees_with_release(enum copy_question question, unsigned first, unsigned second) {
    struct copy_candidate all[] = {combination(first, 1), combination(second, 2)};
    const unsigned a = released_rank(question, &all[0]), b = released_rank(question, &all[1]);
    size_t best;
    const enum copy_verdict verdict = copy_match_decide(question, all, 2, &best);
    if (a == b)
        return verdict == (a == 0 ? COPY_MATCH_NONE : COPY_MATCH_AMBIGUOUS);
    return verdict == COPY_MATCH_ONE && all[0].owner == (a > b ? 1 : 2);
}

static void only_ties_differ_from_release_0_7(void) {
    unsigned differences = 0;
    for (unsigned a = 0; a < COMBINATIONS; a++)
        for (unsigned b = 0; b < COMBINATIONS; b++)
            differences += !agrees_with_release(ORIGIN, a, b) || !agrees_with_release(JOB, a, b);
    CHECK(differences == 0);
}

int main(void) {
    RUN(each_row_holds_in_any_order);
    RUN(only_ties_differ_from_release_0_7);
    return check_done();
}
