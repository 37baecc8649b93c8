/* The state of a server's TLS certificate, for the metrics and the doctor. */
#pragma once

#include <stdint.h>

#define CERTIFICATE_NAMES_SIZE 256

struct certificate_status {
    int64_t starts_at, expires_at; /* both 0 without TLS */
    /* A few names of each, in printable ASCII. `former_names` is empty unless a reload has dropped all of them. */
    char former_names[CERTIFICATE_NAMES_SIZE], new_names[CERTIFICATE_NAMES_SIZE];
};
