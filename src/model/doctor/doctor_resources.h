/* The doctor's checks of memory and the TLS certificate. Pure; any thread. */
#pragma once

#include "model/doctor/doctor.h"

struct doctor_memory {
    uint64_t used_bytes, capacity_bytes; /* capacity 0: no limit */
    uint64_t key_bytes;                  /* the part of used_bytes that idempotency keys hold */
    unsigned uploads_waiting;
};
void doctor_check_memory(const struct doctor_memory *m, doctor_found *found, void *ctx);

/* expires_at is 0 without TLS. */
void doctor_check_certificate(int64_t expires_at, int64_t now, doctor_found *found, void *ctx);
