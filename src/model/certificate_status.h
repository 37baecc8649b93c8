/* The state of a server's TLS certificate, for the metrics and the doctor. */
#pragma once

#include <stdint.h>

struct certificate_status {
    int64_t starts_at, expires_at; /* both 0 without TLS */
};
