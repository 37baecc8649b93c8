/* The statistics of diagnosis/differences/, and the tally of workers. tests/api/dead_letters/causes/test_differences.py covers the findings. */
#include "check.h"

#include "base/hash.h"
#include "diagnosis/differences/differences.h"
#include "service/workers.h"

static uint64_t draws;

static unsigned draw(unsigned below) {
    draws++;
    return (unsigned)(hash64(span_of(&draws, sizeof draws), 0) % below);
}

/* Fields of every kind: flags, categories, skewed numbers, rare nulls, optional members and arrays. */
static void write_random_payload(unsigned field_count, bool is_marked, struct buf *out) {
    buf_printf(out, "{\"marked\":%s", is_marked ? "true" : "false");
    for (unsigned i = 0; i < field_count; i++) {
        const unsigned spread = 2 + i % 23, value = draw(spread);
        if (i % 5 == 0)
            buf_printf(out, ",\"f%u\":\"v%u\"", i, value);
        else if (i % 5 == 1)
            buf_printf(out, ",\"f%u\":%u", i, draw(1 + draw(100000)));
        else if (i % 5 == 2)
            buf_printf(out, ",\"f%u\":%s", i, value == 0 ? "null" : "true");
        else if (i % 5 == 3 && value == 0)
            buf_printf(out, ",\"f%u\":{\"a\":%u}", i, draw(3));
        else if (i % 5 == 4)
            buf_printf(out, ",\"f%u\":[%u,%u]", i, value, draw(spread));
    }
    buf_add_byte(out, '}');
}

static void add(struct differences *d, enum sample_side side, struct span payload) {
    struct message_reader reader = {0};
    struct message_view m = {.id = draw(1000000), .payload = payload};
    reader_open(&reader, &m, &(struct mask){0});
    differences_add(d, side, &m, payload.n, &reader);
    reader_release(&reader);
}

/* The sides differ only in `marked`, and only if `marks_letters`. */
static struct differences *random_samples(unsigned letters, unsigned successes,
                                          unsigned field_count, bool marks_letters) {
    struct differences *d = differences_new();
    struct buf payload = {.max = SIZE_MAX};
    for (unsigned i = 0; i < letters + successes; i++) {
        buf_clear(&payload);
        write_random_payload(field_count, (i < letters && marks_letters) || draw(100) < 3,
                             &payload);
        add(d, i < letters ? SAMPLE_LETTERS : SAMPLE_SUCCESSES, buf_span(&payload));
    }
    buf_release(&payload);
    return d;
}

static void equal_populations_give_no_findings(void) {
    static const unsigned shapes[][3] = {
        {1, 100, 20}, {2, 2, 100},  {3, 100, 40}, {5, 5, 150},
        {8, 30, 150}, {30, 8, 100}, {40, 60, 30}, {100, 150, 10},
    };
    draws = 0;
    for (unsigned trial = 0; trial < 160; trial++) {
        const unsigned *shape = shapes[trial % (sizeof shapes / sizeof *shapes)];
        struct differences *d = random_samples(shape[0], shape[1], shape[2], false);
        const struct difference *found;
        CHECK_EQ(differences_rank(d, &found), 0);
        differences_free(d);
    }
}

static void one_real_difference_is_found_among_many_fields(void) {
    draws = 0;
    for (unsigned letters = 8; letters <= DIFFERENCES_LETTERS_MAX; letters *= 5) {
        struct differences *d = random_samples(letters, DIFFERENCES_SUCCESSES_MAX, 100, true);
        const struct difference *found;
        CHECK_EQ(differences_rank(d, &found), 1);
        CHECK(span_equal_str(found->filter, "payload.marked:true"));
        CHECK_EQ(found->matching[SAMPLE_LETTERS], letters);
        differences_free(d);
    }
}

/* Only the letters have an object with thousands of distinct names. */
static void a_limit_makes_no_field_look_missing(void) {
    struct differences *d = differences_new();
    struct buf payload = {.max = SIZE_MAX};
    for (unsigned i = 0; i < 40; i++) {
        buf_clear(&payload);
        buf_add_str(&payload, "{\"by_id\":{\"0\":0");
        for (unsigned k = 1; i % 2 == 0 && k < 300; k++)
            buf_printf(&payload, ",\"%u\":0", i * 1000 + k);
        buf_printf(&payload, "},\"last\":%u}", i % 2);
        add(d, i % 2 == 0 ? SAMPLE_LETTERS : SAMPLE_SUCCESSES, buf_span(&payload));
    }
    const struct difference *found;
    CHECK_EQ(differences_rank(d, &found), 2);
    CHECK(span_equal_str(found[0].filter, "payload.last:0"));
    CHECK(span_equal_str(found[1].field, "size"));
    buf_release(&payload);
    differences_free(d);
}

static void add_count(void *sum, struct worker_successes successes) {
    *(uint64_t *)sum += successes.count;
}

static uint64_t tallied(const struct success_tally *t, const char *queue, int64_t period) {
    uint64_t sum = 0;
    const int64_t at = period * SUCCESS_TALLY_PERIOD_MS;
    success_tally_each(t, span_str(queue), at, at, add_count, &sum);
    return sum;
}

static void the_tally_keeps_the_newest_counts(void) {
    const struct worker_who quiet = {.queue = span_str("quiet")},
                            busy = {.queue = span_str("busy")};
    struct success_tally t = {0};
    uint64_t quiet_cursor = 0;
    for (int64_t period = 10; period < 15; period++)
        success_tally_add(&t, period * SUCCESS_TALLY_PERIOD_MS, &quiet, &quiet_cursor);
    CHECK_EQ(tallied(&t, "quiet", 12), 3);
    CHECK_EQ(success_tally_start(&t), 9 * SUCCESS_TALLY_PERIOD_MS);
    for (unsigned i = 0; i < SUCCESS_TALLY_MAX; i++)
        success_tally_add(&t, 14 * SUCCESS_TALLY_PERIOD_MS, &busy, &(uint64_t){0});
    CHECK_EQ(success_tally_start(&t), 13 * SUCCESS_TALLY_PERIOD_MS);
    success_tally_add(&t, 14 * SUCCESS_TALLY_PERIOD_MS, &quiet, &quiet_cursor);
    CHECK_EQ(tallied(&t, "quiet", 14), 1);
    CHECK_EQ(tallied(&t, "busy", 14), SUCCESS_TALLY_MAX - 1);
    success_tally_release(&t);
}

int main(void) {
    RUN(equal_populations_give_no_findings);
    RUN(one_real_difference_is_found_among_many_fields);
    RUN(a_limit_makes_no_field_look_missing);
    RUN(the_tally_keeps_the_newest_counts);
    return check_done();
}
