/* Records of the partition that nodes share: whatever they hold, they are read or refused, and judged without going
 * beyond a log. The input is one record after the other: a byte for the bytes of the value, the postmark without
 * its magic, version and sum, and the value; both are put in. */
#include "base/hash.h"
#include "base/le.h"
#include "replica/judge.h"
#include "replica/report.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_report(struct span value) {
    struct report r, back;
    if (!report_get(value, &r))
        return;
    struct buf text;
    buf_init(&text, SIZE_MAX);
    report_put(&text, &r);
    bool is_one = report_get(buf_span(&text), &back);
    assert(is_one && r.position == back.position && r.is_full == back.is_full);
    assert(strcmp(r.name, back.name) == 0 && strcmp(r.version, back.version) == 0 &&
           strcmp(r.doors, back.doors) == 0);
    buf_release(&text);
}

static void check_judged(struct judge *j, int64_t offset, const struct postmark *e,
                         struct span value) {
    struct judge before = *j;
    enum record_verdict verdict = judge_record(j, offset, e, value);
    assert(verdict != VERDICT_BACK);
    assert(j->is_begun || verdict == VERDICT_VOID);
    assert(!before.is_begun || j->epoch == before.epoch || j->epoch == before.epoch + 1);
    if (verdict != VERDICT_COUNTS && before.is_begun)
        assert(j->end == before.end && j->epoch == before.epoch && j->leader == before.leader);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct postmark e;
    struct judge judge = {0};
    check_report(span_of(data, size));
    if (size >= POSTMARK_BYTES)
        (void)!postmark_get(span_of(data, POSTMARK_BYTES),
                            span_of(data + POSTMARK_BYTES, size - POSTMARK_BYTES), &e);
    enum { HEAD = 6, FIELDS = POSTMARK_BYTES - HEAD - 8, USED = 80 }; /* then zeros, for later */
    for (int64_t offset = 0; size > FIELDS; offset++) {
        uint8_t key[POSTMARK_BYTES] = {'N', 'X', 'R', 'P', 1 + offset % POSTMARK_VERSION},
                again[POSTMARK_BYTES];
        size_t n = data[0] < size - 1 - FIELDS ? data[0] : size - 1 - FIELDS;
        struct span value = span_of(data + 1 + FIELDS, n);
        memcpy(key + HEAD, data + 1, FIELDS);
        le_put64(key + POSTMARK_BYTES - 8,
                 hash64(span_of(key, POSTMARK_BYTES - 8), hash64(value, 0)));
        if (postmark_get(span_of(key, sizeof key), value, &e) == OK) {
            postmark_put(again, &e, value);
            assert(memcmp(key, again, USED) == 0);
            check_judged(&judge, offset, &e, value);
            check_report(value);
        }
        data += 1 + FIELDS + n;
        size -= 1 + FIELDS + n;
    }
    return 0;
}
