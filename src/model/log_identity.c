#include "model/log_identity.h"

#include "base/le.h"

#define TIME_MASK ((UINT64_C(1) << 60) - 1) /* sums of a few such times do not overflow */

static int64_t get_time(const uint8_t *p) {
    return (int64_t)(le_get64(p) & TIME_MASK);
}

size_t log_identity_put(uint8_t out[static LOG_IDENTITY_BYTES_MAX],
                        const struct log_identity *identity) {
    const struct clock_state *c = &identity->clock;
    le_put64(out, identity->log_id);
    le_put64(out + 8, identity->generation);
    le_put64(out + 16, (uint64_t)identity->forked_at);
    le_put64(out + 24, (uint64_t)identity->backup_at);
    le_put64(out + 32, (uint64_t)c->seen_at);
    le_put64(out + 40, (uint64_t)c->grace_since);
    le_put64(out + 48, (uint64_t)c->jump_ms);
    le_put64(out + 56, (uint64_t)c->reset_at);
    le_put64(out + 64, (uint64_t)c->restored_before);
    le_put64(out + 72, (uint64_t)identity->followed_at);
    if (identity->followed_at != 0)
        return LOG_IDENTITY_BYTES_MAX;
    return c->seen_at || c->restored_before ? LOG_IDENTITY_CLOCK_BYTES : LOG_IDENTITY_BYTES;
}

bool log_identity_get(struct span data, struct log_identity *ret) {
    if (data.p == NULL || data.n < LOG_IDENTITY_BYTES)
        return false;
    *ret = (struct log_identity){.log_id = le_get64(data.p),
                                 .generation = le_get64(data.p + 8),
                                 .forked_at = (int64_t)le_get64(data.p + 16),
                                 .backup_at = (int64_t)le_get64(data.p + 24)};
    if (data.n >= LOG_IDENTITY_CLOCK_BYTES)
        ret->clock = (struct clock_state){.seen_at = get_time(data.p + 32),
                                          .grace_since = get_time(data.p + 40),
                                          .jump_ms = get_time(data.p + 48),
                                          .reset_at = get_time(data.p + 56),
                                          .restored_before = get_time(data.p + 64)};
    if (data.n >= LOG_IDENTITY_BYTES_MAX)
        ret->followed_at = get_time(data.p + 72);
    return true;
}
