#include "model/retry_key.h"

#include "base/number.h"

#define PREFIX "nixie-retry:"

int64_t retry_key_window_ms(struct span key, int64_t window_ms) {
    if (!span_starts_with(key, PREFIX))
        return window_ms;
    const uint8_t *digits = key.p + strlen(PREFIX);
    const uint8_t *end = memchr(digits, ':', key.n - strlen(PREFIX));
    uint64_t seconds;
    if (end == NULL || !number_parse(span_of(digits, (size_t)(end - digits)),
                                     (uint64_t)window_ms / 1000, &seconds))
        return window_ms;
    return seconds > 0 ? (int64_t)seconds * 1000 : window_ms;
}
