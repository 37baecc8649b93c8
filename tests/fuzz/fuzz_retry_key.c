/* A key shortens its window only to the seconds that it names, and never extends it. */
#include "model/retry_key.h"

#include <assert.h>
#include <stdio.h>

enum { WINDOW_MS = 3600 * 1000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct span key = span_of(data, size);
    const int64_t window_ms = retry_key_window_ms(key, WINDOW_MS);
    assert(window_ms > 0 && window_ms <= WINDOW_MS);
    char prefix[32];
    snprintf(prefix, sizeof prefix, "nixie-retry:%d:", (int)(window_ms / 1000));
    assert(window_ms == WINDOW_MS || span_starts_with(key, prefix));
    return 0;
}
