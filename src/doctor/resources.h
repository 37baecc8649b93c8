/* The doctor's checks of memory and the TLS certificate. Pure; any thread. */
#pragma once

#include "doctor/doctor.h"
#include "model/certificate_status.h"

struct doctor_memory {
    uint64_t used_bytes;     /* without the messages that could be evicted */
    uint64_t capacity_bytes; /* 0: no limit */
    uint64_t key_bytes;      /* the part of used_bytes that idempotency keys hold */
    uint64_t overhead_bytes; /* the part that queues, bindings and causes hold */
    unsigned uploads_waiting;
};
/* True if doctor_check_memory warns, and so needs `key_bytes`. */
bool doctor_memory_is_short(const struct doctor_memory *m);
void doctor_check_memory(const struct doctor_memory *m, doctor_found *found, void *ctx);

/* True in the last 14 days or the last quarter of its lifetime, whichever is less, and afterwards. */
bool doctor_certificate_is_expiring(const struct certificate_status *c, int64_t now);
void doctor_check_certificate(const struct certificate_status *c, int64_t now, doctor_found *found,
                              void *ctx);
void doctor_check_certificate_names(const struct certificate_status *c, doctor_found *found,
                                    void *ctx);
/* For a disk that is not full yet. A capacity of 0 is unknown. */
void doctor_check_disk(uint64_t retained_bytes, uint64_t capacity_bytes, doctor_found *found,
                       void *ctx);
