#include "model/log_identity.h"

#include "base/le.h"

void log_identity_put(uint8_t out[static LOG_IDENTITY_BYTES], const struct log_identity *identity) {
    le_put64(out, identity->log_id);
    le_put64(out + 8, identity->generation);
    le_put64(out + 16, (uint64_t)identity->forked_at);
    le_put64(out + 24, (uint64_t)identity->backup_at);
}

bool log_identity_get(struct span data, struct log_identity *ret) {
    if (data.p == NULL || data.n < LOG_IDENTITY_BYTES)
        return false;
    *ret = (struct log_identity){.log_id = le_get64(data.p),
                                 .generation = le_get64(data.p + 8),
                                 .forked_at = (int64_t)le_get64(data.p + 16),
                                 .backup_at = (int64_t)le_get64(data.p + 24)};
    return true;
}
