#include "replica/postmark.h"

#include "base/hash.h"
#include "base/le.h"

static const uint8_t magic[4] = {'N', 'X', 'R', 'P'};

#define SUMMED_BYTES (POSTMARK_BYTES - 8)

static uint64_t sum_of(const uint8_t *p, struct span value) {
    return hash64(span_of(p, SUMMED_BYTES), hash64(value, 0));
}

void postmark_put(uint8_t *p, const struct postmark *e, struct span value) {
    memset(p, 0, POSTMARK_BYTES);
    memcpy(p, magic, sizeof magic);
    le_put16(p + 4, e->refuses_old_nodes ? 2 : 1);
    p[6] = e->kind;
    p[7] = e->flags;
    memcpy(p + 8, e->log_id, LOG_ID_BYTES);
    le_put64(p + 24, e->segment_bytes);
    le_put64(p + 32, e->epoch);
    le_put64(p + 40, e->sender);
    le_put64(p + 48, e->position);
    le_put64(p + 56, e->chain);
    le_put64(p + 64, (uint64_t)e->seen);
    le_put64(p + 72, (uint64_t)e->sent_ms);
    le_put64(p + 80, e->init_end);
    le_put64(p + 88, e->joined);
    le_put64(p + SUMMED_BYTES, sum_of(p, value));
}

bool postmark_is_of_log(struct span key, const uint8_t *log_id) {
    return key.n >= POSTMARK_BYTES && memcmp(key.p, magic, sizeof magic) == 0 &&
           (log_id == NULL || memcmp(key.p + 8, log_id, LOG_ID_BYTES) == 0);
}

enum err postmark_get(struct span key, struct span value, struct postmark *ret) {
    const uint8_t *p = key.p;
    if (!postmark_is_of_log(key, NULL))
        return ERR_CORRUPT;
    if (le_get16(p + 4) > POSTMARK_VERSION)
        return ERR_VERSION;
    if (key.n != POSTMARK_BYTES || le_get64(p + SUMMED_BYTES) != sum_of(p, value) ||
        p[6] < POSTMARK_DATA || p[6] > POSTMARK_REPORT || le_get64(p + 40) == 0)
        return ERR_CORRUPT;
    ret->refuses_old_nodes = le_get16(p + 4) == 2;
    ret->kind = p[6];
    ret->flags = p[7];
    memcpy(ret->log_id, p + 8, LOG_ID_BYTES);
    ret->segment_bytes = le_get64(p + 24);
    ret->epoch = le_get64(p + 32);
    ret->sender = le_get64(p + 40);
    ret->position = le_get64(p + 48);
    ret->chain = le_get64(p + 56);
    ret->seen = (int64_t)le_get64(p + 64);
    ret->sent_ms = (int64_t)le_get64(p + 72);
    ret->init_end = le_get64(p + 80);
    ret->joined = le_get64(p + 88);
    return OK;
}
