#include "api/admin/token_metrics.h"

#include "api/admin/metrics.h"
#include "engine/tokens.h"

#include <inttypes.h>

#define EXPIRY_METRIC "nixie_token_expiry_timestamp_seconds"

void token_expiry_metrics_put(const struct engine *e, struct buf *out) {
    bool has_head = false;
    const struct token *t;
    for (size_t i = 0; (t = engine_token_at(e, i)) != NULL; i++) {
        if (t->expires_at == 0)
            continue;
        if (!has_head)
            put_head(out, EXPIRY_METRIC, "gauge", "When a token expires, by name, as Unix time.");
        has_head = true;
        buf_printf(out, EXPIRY_METRIC "{name=\"%.*s\"} %" PRId64 "\n", (int)t->name.n,
                   (const char *)t->name.p, t->expires_at / 1000);
    }
}
