#include "model/doctor/doctor_resources.h"

#include "base/clock.h"

#include <inttypes.h>
#include <stdio.h>

#define MEMORY_WARN_PERCENT 80
#define CERTIFICATE_WARN_MS (14 * INT64_C(86400000))

static const char *memory_fix(const struct doctor_memory *m) {
    if (m->key_bytes > m->used_bytes / 2)
        return "idempotency keys hold most of it until their window ends: raise memory-max and "
               "reload, or wait; a shorter window applies to new keys only";
    return "consume or purge the backlog, or raise memory-max and reload";
}

void doctor_check_memory(const struct doctor_memory *m, doctor_found *found, void *ctx) {
    char fact[160];
    uint64_t percent = m->capacity_bytes > 0 ? m->used_bytes * 100 / m->capacity_bytes : 0;
    if (percent >= MEMORY_WARN_PERCENT) {
        snprintf(fact, sizeof fact,
                 "messages and queues use %" PRIu64 "%% of their memory: new messages %s", percent,
                 percent >= 100 ? "are refused" : "will be refused at 100%");
        found(ctx, &(struct finding){
                       .code = "D40",
                       .severity = percent >= 100 ? SEVERITY_CRITICAL : SEVERITY_WARN,
                       .fact = span_str(fact),
                       .fix = span_str(memory_fix(m)),
                   });
    }
    if (m->uploads_waiting > 0) {
        snprintf(fact, sizeof fact,
                 "the memory for request bodies is used up; connections waiting: %u",
                 m->uploads_waiting);
        found(ctx, &(struct finding){
                       .code = "D41",
                       .severity = SEVERITY_INFO,
                       .fact = span_str(fact),
                       .fix = span_str("send smaller batches, or look for stalled producers"),
                   });
    }
}

void doctor_check_certificate(int64_t expires_at, int64_t now, doctor_found *found, void *ctx) {
    if (expires_at == 0 || expires_at - now > CERTIFICATE_WARN_MS)
        return;
    char fact[160], time[TIME_TEXT_SIZE];
    time_format(expires_at, time);
    snprintf(fact, sizeof fact, "the TLS certificate %s at %s UTC",
             expires_at <= now ? "expired" : "expires", time);
    found(ctx, &(struct finding){
                   .code = "D42",
                   .severity = expires_at <= now ? SEVERITY_CRITICAL : SEVERITY_WARN,
                   .fact = span_str(fact),
                   .fix = span_str("renew the certificate and reload the server"),
               });
}
