#include "alerts/sign.h"

#include "base/hmac.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

void alert_sign(struct span secret, int64_t seconds, struct span body,
                char ret[static ALERT_SIGNATURE_SIZE]) {
    char stamp[24];
    snprintf(stamp, sizeof stamp, "%" PRId64 ".", seconds);
    uint8_t digest[HMAC_BYTES];
    hmac_sha256(secret, (struct span[]){span_str(stamp), body}, 2, digest);
    int at = snprintf(ret, ALERT_SIGNATURE_SIZE, "t=%" PRId64 ",v1=", seconds);
    assert(at > 0 && at + 2 * HMAC_BYTES < ALERT_SIGNATURE_SIZE);
    for (unsigned i = 0; i < HMAC_BYTES; i++)
        at += snprintf(ret + at, ALERT_SIGNATURE_SIZE - (size_t)at, "%02x", digest[i]);
}
