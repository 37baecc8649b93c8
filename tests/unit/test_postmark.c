#include "replica/postmark.h"

#include "base/hash.h"
#include "base/le.h"
#include "check.h"

static const struct postmark example = {
    .kind = POSTMARK_DATA,
    .flags = PIECE_WHOLE | PIECE_ENDS_SEGMENT,
    .log_id = "0123456789abcdef",
    .segment_bytes = 64 << 20,
    .epoch = 7,
    .sender = 0xfedcba9876543210,
    .position = 3ULL * (64 << 20) + 64,
    .chain = 0x8899aabbccddeeff,
    .seen = -1,
    .sent_ms = 123456789,
};
static const char value[] = "a piece of the log";

static bool is_same(const struct postmark *a, const struct postmark *b) {
    return a->kind == b->kind && a->flags == b->flags &&
           memcmp(a->log_id, b->log_id, LOG_ID_BYTES) == 0 &&
           a->segment_bytes == b->segment_bytes && a->epoch == b->epoch && a->sender == b->sender &&
           a->position == b->position && a->chain == b->chain && a->seen == b->seen &&
           a->sent_ms == b->sent_ms;
}

static void what_is_put_comes_back(void) {
    uint8_t key[POSTMARK_BYTES];
    struct postmark e = example, back;
    for (uint8_t kind = POSTMARK_DATA; kind <= POSTMARK_REPORT; kind++) {
        e.kind = kind;
        postmark_put(key, &e, span_str(value));
        CHECK(postmark_get(span_of(key, sizeof key), span_str(value), &back) == OK);
        CHECK(is_same(&e, &back));
    }
    postmark_put(key, &e, (struct span){0});
    CHECK(postmark_get(span_of(key, sizeof key), (struct span){0}, &back) == OK);
    CHECK(is_same(&e, &back));
}

/* Nodes of several versions read each other: src/log/FORMAT.md. */
static void every_field_has_its_place(void) {
    uint8_t key[POSTMARK_BYTES];
    postmark_put(key, &example, span_str(value));
    CHECK(memcmp(key,
                 "NXRP\1\0\1\3"
                 "0123456789abcdef",
                 24) == 0);
    CHECK(le_get64(key + 24) == example.segment_bytes);
    CHECK(le_get64(key + 32) == example.epoch);
    CHECK(le_get64(key + 40) == example.sender);
    CHECK(le_get64(key + 48) == example.position);
    CHECK(le_get64(key + 56) == example.chain);
    CHECK(le_get64(key + 64) == UINT64_MAX);
    CHECK(le_get64(key + 72) == (uint64_t)example.sent_ms);
    CHECK(le_get64(key + 80) == 0 && le_get64(key + 88) == 0 && le_get64(key + 96) == 0);
    CHECK(le_get64(key + 104) ==
          hash64(span_of(key, POSTMARK_BYTES - 8), hash64(span_str(value), 0)));
}

static void check_refused(const uint8_t *key, size_t n, struct span text) {
    struct postmark back = example;
    CHECK(postmark_get(span_of(key, n), text, &back) != OK);
    CHECK(is_same(&example, &back));
}

static void what_is_damaged_is_refused(void) {
    uint8_t key[POSTMARK_BYTES + 8] = {0};
    char text[sizeof value];
    memcpy(text, value, sizeof value);
    postmark_put(key, &example, span_str(value));
    for (unsigned bit = 0; bit < 8; bit++) {
        for (size_t i = 0; i < POSTMARK_BYTES; i++) {
            key[i] ^= (uint8_t)(1U << bit);
            check_refused(key, POSTMARK_BYTES, span_str(value));
            key[i] ^= (uint8_t)(1U << bit);
        }
        for (size_t i = 0; i < strlen(value); i++) {
            text[i] = (char)(text[i] ^ (1 << bit));
            check_refused(key, POSTMARK_BYTES, span_str(text));
            text[i] = value[i];
        }
    }
    for (size_t n = 0; n <= sizeof key; n++)
        if (n != POSTMARK_BYTES)
            check_refused(key, n, span_str(value));
    check_refused(key, POSTMARK_BYTES, span_of(value, strlen(value) - 1));
    check_refused(key, POSTMARK_BYTES, (struct span){0});
    check_refused(NULL, 0, (struct span){0});
}

static void what_nobody_sends_is_refused(void) {
    uint8_t key[POSTMARK_BYTES];
    struct postmark e = example;
    e.kind = 0;
    postmark_put(key, &e, span_str(value));
    check_refused(key, sizeof key, span_str(value));
    e.kind = POSTMARK_REPORT + 1;
    postmark_put(key, &e, span_str(value));
    check_refused(key, sizeof key, span_str(value));
    /* That is how a judge says that nobody leads. */
    e = example;
    e.sender = 0;
    postmark_put(key, &e, span_str(value));
    check_refused(key, sizeof key, span_str(value));
}

/* Whatever else is in it, and however long it is. */
static void a_newer_version_is_told(void) {
    uint8_t key[POSTMARK_BYTES + 40] = {0};
    struct postmark back;
    postmark_put(key, &example, span_str(value));
    le_put16(key + 4, POSTMARK_VERSION + 1);
    CHECK(postmark_get(span_of(key, POSTMARK_BYTES), span_str(value), &back) == ERR_VERSION);
    CHECK(postmark_get(span_of(key, sizeof key), span_str(value), &back) == ERR_VERSION);
}

int main(void) {
    RUN(what_is_put_comes_back);
    RUN(every_field_has_its_place);
    RUN(what_is_damaged_is_refused);
    RUN(what_nobody_sends_is_refused);
    RUN(a_newer_version_is_told);
    return check_done();
}
