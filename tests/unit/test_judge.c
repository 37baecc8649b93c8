/* The judge's invariants, by their numbers in judge.h. */
#include "replica/judge.h"

#include "base/rng.h"
#include "check.h"

#define SEGMENT ((uint64_t)256 * 1024)
#define COUNTS(sent) CHECK((sent) == VERDICT_COUNTS)
#define IS_VOID(sent) CHECK((sent) == VERDICT_VOID)

enum { ANN = 11, BOB = 22, EVE = 33 }; /* senders */

static struct judge judge;
static int64_t offset;

static bool is_same(const struct judge *a, const struct judge *b) {
    return a->is_begun == b->is_begun && memcmp(a->log_id, b->log_id, LOG_ID_BYTES) == 0 &&
           a->segment_bytes == b->segment_bytes && a->epoch == b->epoch && a->leader == b->leader &&
           a->end == b->end && a->chain == b->chain && a->whole == b->whole &&
           a->whole_chain == b->whole_chain && a->last == b->last && a->next == b->next;
}

static struct postmark postmark_of(uint8_t kind, uint64_t sender, uint64_t epoch) {
    return (struct postmark){.kind = kind,
                             .log_id = "0123456789abcdef",
                             .segment_bytes = SEGMENT,
                             .epoch = epoch,
                             .sender = sender,
                             .position = judge.end,
                             .chain = judge.chain,
                             .seen = judge.last};
}

static enum record_verdict pass(const struct postmark *e, const char *value) {
    return judge_record(&judge, offset++, e, span_str(value));
}

static enum record_verdict claim(uint64_t sender, uint64_t epoch) {
    struct postmark e = postmark_of(POSTMARK_CLAIM, sender, epoch);
    return pass(&e, "{}");
}

static enum record_verdict data(uint64_t sender, uint64_t epoch, uint8_t flags, const char *value) {
    struct postmark e = postmark_of(POSTMARK_DATA, sender, epoch);
    e.flags = flags;
    return pass(&e, value);
}

static enum record_verdict other(uint8_t kind, uint64_t sender, uint64_t epoch) {
    struct postmark e = postmark_of(kind, sender, epoch);
    return pass(&e, "");
}

/* A log that Ann began and leads. */
static void begin(void) {
    judge = (struct judge){0};
    offset = 40;
    struct postmark e = postmark_of(POSTMARK_CLAIM, ANN, 1);
    e.position = SEGMENT;
    e.seen = -1;
    COUNTS(pass(&e, "{}"));
    CHECK(judge.leader == ANN && judge.epoch == 1 && judge.end == SEGMENT);
}

/* J1: one that stops at any time and goes on from what it had comes to the same as all others. */
static void all_come_to_the_same(void) {
    struct judge others[8];
    struct rng rng;
    rng_seed(&rng, 1);
    begin();
    for (int i = 0; i < 8; i++)
        others[i] = judge;
    unsigned verdicts[VERDICT_LACKS + 1] = {0};
    for (int i = 0; i < 5000; i++) {
        static const uint64_t senders[] = {ANN, BOB, EVE};
        uint64_t sender = rng_below(&rng, 2) ? judge.leader : senders[rng_below(&rng, 3)];
        uint8_t kind = rng_below(&rng, 2) ? POSTMARK_DATA : (uint8_t)(1 + rng_below(&rng, 5));
        struct postmark e = postmark_of(kind, sender, judge.epoch + (kind == POSTMARK_CLAIM));
        e.flags = (uint8_t)rng_below(&rng, 2);
        if (rng_below(&rng, 8) == 0)
            e.epoch += rng_below(&rng, 3) - 1;
        if (rng_below(&rng, 8) == 0)
            e.seen--;
        if (rng_below(&rng, 8) == 0)
            e.position += 8;
        struct judge before = judge;
        enum record_verdict verdict = pass(&e, "12345678");
        for (int k = 0; k < 8; k++)
            CHECK(judge_record(&others[k], offset - 1, &e, span_str("12345678")) == verdict);
        verdicts[verdict]++;
        /* What is void leaves nothing. */
        before.next = judge.next;
        CHECK(verdict == VERDICT_COUNTS || is_same(&before, &judge));
    }
    for (int i = 0; i < 8; i++)
        CHECK(is_same(&judge, &others[i]));
    CHECK(verdicts[VERDICT_COUNTS] > 500 && verdicts[VERDICT_VOID] > 500);
}

/* J2 */
static void data_goes_on_where_the_log_ends(void) {
    begin();
    COUNTS(data(ANN, 1, PIECE_WHOLE, "12345678"));
    CHECK(judge.end == SEGMENT + 8 && judge.whole == judge.end);
    CHECK(judge.chain == chain_add(0, span_str("12345678")) && judge.chain == judge.whole_chain);
    IS_VOID(data(BOB, 1, PIECE_WHOLE, "12345678"));
    IS_VOID(data(ANN, 0, PIECE_WHOLE, "12345678"));
    IS_VOID(data(ANN, 1, PIECE_WHOLE, ""));
    struct postmark e = postmark_of(POSTMARK_DATA, ANN, 1);
    e.position -= 8; /* twice */
    IS_VOID(pass(&e, "12345678"));
    e.position += 16; /* one before it was lost */
    IS_VOID(pass(&e, "12345678"));
    e.position = judge.end;
    e.chain++; /* what it goes on from was lost, and something else came in its place */
    IS_VOID(pass(&e, "12345678"));
    CHECK(judge.end == SEGMENT + 8);
    COUNTS(data(ANN, 1, PIECE_WHOLE, "12345678"));
}

static void data_may_end_a_segment(void) {
    begin();
    COUNTS(data(ANN, 1, PIECE_WHOLE | PIECE_ENDS_SEGMENT, "12345678"));
    CHECK(judge.end == 2 * SEGMENT && judge.whole == judge.end);
    CHECK(piece_end(2 * SEGMENT - 8, 8, PIECE_ENDS_SEGMENT, SEGMENT) == 2 * SEGMENT);
    CHECK(piece_end(2 * SEGMENT - 8, 8, 0, SEGMENT) == 2 * SEGMENT);
    COUNTS(data(ANN, 1, PIECE_WHOLE, "12345678"));
    CHECK(judge.end == 2 * SEGMENT + 8);
}

/* J3 */
static void a_claim_counts_for_who_had_read_all(void) {
    begin();
    struct postmark bob = postmark_of(POSTMARK_CLAIM, BOB, 2), eve = bob;
    eve.sender = EVE;
    COUNTS(pass(&bob, "{}"));
    CHECK(judge.leader == BOB && judge.epoch == 2);
    IS_VOID(pass(&eve, "{}")); /* at the same time: one is first */
    IS_VOID(data(ANN, 1, PIECE_WHOLE, "12345678"));
    COUNTS(data(BOB, 2, PIECE_WHOLE, "12345678"));

    eve = postmark_of(POSTMARK_CLAIM, EVE, 3);
    COUNTS(other(POSTMARK_BEAT, BOB, 2)); /* came before it */
    IS_VOID(pass(&eve, "{}"));
    IS_VOID(claim(EVE, 2));
    CHECK(judge.leader == BOB);
    /* What does not count need not have been read. */
    eve = postmark_of(POSTMARK_CLAIM, EVE, 3);
    IS_VOID(other(POSTMARK_BEAT, ANN, 1));
    IS_VOID(other(POSTMARK_REPORT, BOB, 2));
    COUNTS(pass(&eve, "{}"));
    CHECK(judge.leader == EVE);
    /* Who leads may claim, too: it has restarted, or is in doubt. */
    COUNTS(claim(EVE, 4));
}

static void half_a_frame_is_void_with_the_next_leader(void) {
    begin();
    COUNTS(data(ANN, 1, PIECE_WHOLE, "12345678"));
    uint64_t whole = judge.end, chain = judge.chain;
    COUNTS(data(ANN, 1, 0, "half"));
    COUNTS(data(ANN, 1, 0, "of it"));
    CHECK(judge.end == whole + 9 && judge.whole == whole && judge.whole_chain == chain);
    struct postmark rest = postmark_of(POSTMARK_DATA, ANN, 1);
    rest.flags = PIECE_WHOLE;
    COUNTS(claim(BOB, 2));
    CHECK(judge.end == whole && judge.chain == chain);
    IS_VOID(pass(&rest, "the rest"));
    COUNTS(data(BOB, 2, 0, "another"));
    COUNTS(data(BOB, 2, PIECE_WHOLE, "one"));
    CHECK(judge.end == whole + 10 && judge.whole == judge.end);
}

/* J4 */
static void nobody_leads_after_a_resignation(void) {
    begin();
    IS_VOID(other(POSTMARK_RESIGN, BOB, 1));
    CHECK(judge.leader == ANN);
    COUNTS(other(POSTMARK_RESIGN, ANN, 1));
    CHECK(judge.leader == 0 && judge.epoch == 1);
    IS_VOID(data(ANN, 1, PIECE_WHOLE, "12345678"));
    IS_VOID(other(POSTMARK_BEAT, ANN, 1));
    IS_VOID(other(POSTMARK_RESIGN, ANN, 1));
    COUNTS(claim(BOB, 2));
    COUNTS(data(BOB, 2, PIECE_WHOLE, "12345678"));
}

/* J6 */
static void lost_records_are_an_error(void) {
    begin();
    /* Whose claim never came. */
    CHECK(data(BOB, 2, PIECE_WHOLE, "12345678") == VERDICT_LACKS);
    CHECK(other(POSTMARK_BEAT, BOB, 2) == VERDICT_LACKS);
    CHECK(other(POSTMARK_REPORT, EVE, 2) == VERDICT_LACKS);
    CHECK(claim(EVE, 3) == VERDICT_LACKS);
    COUNTS(data(ANN, 1, PIECE_WHOLE, "12345678"));
    /* The leader read as far, and something else. */
    struct postmark e = postmark_of(POSTMARK_BEAT, ANN, 1);
    e.chain++;
    CHECK(pass(&e, "") == VERDICT_LACKS);
    e.seen--; /* it had read less */
    COUNTS(pass(&e, ""));
    e = postmark_of(POSTMARK_CLAIM, BOB, 2);
    e.chain++;
    IS_VOID(pass(&e, "{}"));
    COUNTS(claim(BOB, 2));
}

/* J5 */
static void another_log_is_an_error(void) {
    begin();
    struct judge before = judge;
    for (uint8_t kind = POSTMARK_DATA; kind <= POSTMARK_REPORT; kind++) {
        struct postmark e = postmark_of(kind, ANN, 1);
        e.log_id[3] ^= 1;
        CHECK(pass(&e, "12345678") == VERDICT_FOREIGN);
        e = postmark_of(kind, ANN, 1);
        e.segment_bytes *= 2;
        CHECK(pass(&e, "12345678") == VERDICT_FOREIGN);
        e = postmark_of(kind, ANN, 1);
        CHECK(judge_record(&judge, 40, &e, span_str("12345678")) == VERDICT_BACK);
        CHECK(judge_record(&judge, 0, &e, span_str("12345678")) == VERDICT_BACK);
    }
    CHECK(is_same(&before, &judge));
    offset += 100; /* not all offsets are there */
    COUNTS(data(ANN, 1, PIECE_WHOLE, "12345678"));
}

/* Where a topic is trimmed, a piece that begins a segment comes first. */
static void a_trimmed_log_goes_on_as_the_whole_one(void) {
    begin();
    COUNTS(claim(BOB, 2));
    COUNTS(data(BOB, 2, PIECE_WHOLE | PIECE_ENDS_SEGMENT, "12345678"));
    struct judge late = {0};
    for (int i = 0; i < 6; i++) {
        struct postmark e =
            postmark_of(i == 3 ? POSTMARK_CLAIM : POSTMARK_DATA, i < 3 ? BOB : EVE, i < 3 ? 2 : 3);
        e.flags = i != 2 ? PIECE_WHOLE : 0;
        COUNTS(pass(&e, "12345678"));
        CHECK(judge_record(&late, offset - 1, &e, span_str("12345678")) == VERDICT_COUNTS);
        CHECK(is_same(&late, &judge));
    }
    CHECK(late.end == 2 * SEGMENT + 32);
}

static void a_log_begins_with_its_first_claim(void) {
    judge = (struct judge){0};
    offset = 0;
    struct postmark e = postmark_of(POSTMARK_CLAIM, ANN, 2);
    IS_VOID(pass(&e, "{}"));
    e.epoch = 1;
    e.position = 8;
    IS_VOID(pass(&e, "{}"));
    e.position = SEGMENT;
    e.segment_bytes = 0;
    IS_VOID(pass(&e, "{}"));
    for (uint8_t kind = POSTMARK_BEAT; kind <= POSTMARK_REPORT; kind++)
        IS_VOID(other(kind, ANN, 1));
    CHECK(!judge.is_begun);
    begin();
}

int main(void) {
    RUN(all_come_to_the_same);
    RUN(data_goes_on_where_the_log_ends);
    RUN(data_may_end_a_segment);
    RUN(a_claim_counts_for_who_had_read_all);
    RUN(half_a_frame_is_void_with_the_next_leader);
    RUN(nobody_leads_after_a_resignation);
    RUN(another_log_is_an_error);
    RUN(lost_records_are_an_error);
    RUN(a_trimmed_log_goes_on_as_the_whole_one);
    RUN(a_log_begins_with_its_first_claim);
    return check_done();
}
