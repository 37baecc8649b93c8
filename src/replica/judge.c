#include "replica/judge.h"

#include "base/hash.h"

uint64_t chain_add(uint64_t chain, struct span value) {
    return hash64(value, chain);
}

uint64_t piece_end(uint64_t position, size_t n, uint8_t flags, uint64_t segment_bytes) {
    uint64_t end = position + n;
    return flags & PIECE_ENDS_SEGMENT ? (position / segment_bytes + 1) * segment_bytes : end;
}

/* The first record that is held begins the log: the claim of `nixie cluster init`, or, where the beginning
 * was trimmed, what begins a segment. */
static bool begins(const struct postmark *e) {
    return e->segment_bytes > 0 && e->position % e->segment_bytes == 0 &&
           (e->kind == POSTMARK_DATA || (e->kind == POSTMARK_CLAIM && e->epoch == 1));
}

static void begin(struct judge *j, const struct postmark *e) {
    j->is_begun = true;
    memcpy(j->log_id, e->log_id, LOG_ID_BYTES);
    j->segment_bytes = e->segment_bytes;
    j->epoch = e->kind == POSTMARK_CLAIM ? e->epoch - 1 : e->epoch;
    j->leader = e->sender;
    j->end = j->whole = e->position;
    j->chain = j->whole_chain = e->chain;
    j->last = e->seen;
}

static bool judge_data(struct judge *j, const struct postmark *e, struct span value) {
    if (e->position != j->end || e->chain != j->chain || value.n == 0)
        return false;
    j->end = piece_end(e->position, value.n, e->flags, j->segment_bytes);
    j->chain = chain_add(j->chain, value);
    if (e->flags & PIECE_WHOLE) {
        j->whole = j->end;
        j->whole_chain = j->chain;
    }
    return true;
}

static bool judge_claim(struct judge *j, const struct postmark *e) {
    if (e->epoch != j->epoch + 1 || e->seen != j->last || e->chain != j->chain)
        return false;
    j->epoch = e->epoch;
    j->leader = e->sender;
    j->end = j->whole;
    j->chain = j->whole_chain;
    return true;
}

static bool counts(struct judge *j, const struct postmark *e, struct span value) {
    if (e->kind == POSTMARK_REPORT)
        return false;
    if (e->kind == POSTMARK_CLAIM)
        return judge_claim(j, e);
    if (e->epoch != j->epoch || e->sender != j->leader)
        return false;
    if (e->kind == POSTMARK_RESIGN)
        j->leader = 0;
    return e->kind != POSTMARK_DATA || judge_data(j, e, value);
}

/* J6. `chain` is that of the sender's log when `seen` was the last it had read of what counts. */
static bool lacks(const struct judge *j, const struct postmark *e) {
    if (e->epoch > j->epoch)
        return e->epoch > j->epoch + (e->kind == POSTMARK_CLAIM);
    return e->kind != POSTMARK_DATA && e->kind != POSTMARK_CLAIM && e->epoch == j->epoch &&
           e->sender == j->leader && e->seen == j->last && e->chain != j->chain;
}

enum record_verdict judge_record(struct judge *j, int64_t offset, const struct postmark *e,
                                 struct span value) {
    if (j->is_begun && offset < j->next)
        return VERDICT_BACK;
    if (!j->is_begun && !begins(e))
        return VERDICT_VOID;
    if (!j->is_begun)
        begin(j, e);
    if (memcmp(e->log_id, j->log_id, LOG_ID_BYTES) != 0 || e->segment_bytes != j->segment_bytes)
        return VERDICT_FOREIGN;
    if (lacks(j, e))
        return VERDICT_LACKS;
    j->next = offset + 1;
    if (!counts(j, e, value))
        return VERDICT_VOID;
    j->last = offset;
    return VERDICT_COUNTS;
}
