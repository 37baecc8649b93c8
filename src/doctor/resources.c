#include "doctor/resources.h"

#include "base/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define DISK_WARN_PERCENT 80 /* as in dist/alerts.yml */
#define MEMORY_WARN_PERCENT 80
#define CERTIFICATE_WARN_MS (14 * INT64_C(86400000))

static uint64_t percent_of(uint64_t used, uint64_t capacity) {
    return capacity > 0 ? used * 100 / capacity : 0;
}

void doctor_check_disk(uint64_t retained_bytes, uint64_t capacity_bytes, doctor_found *found,
                       void *ctx) {
    const uint64_t percent = percent_of(retained_bytes, capacity_bytes);
    if (percent < DISK_WARN_PERCENT)
        return;
    char fact[160];
    snprintf(fact, sizeof fact,
             "the disk is filling up: data that compaction cannot free uses %" PRIu64
             "%% of the space",
             percent);
    found(ctx, &(struct finding){
                   .code = "D44",
                   .severity = SEVERITY_WARN,
                   .is_advisory = true,
                   .fact = span_str(fact),
                   .fix = span_str("consume or discard messages, free disk space on the server, "
                                   "or raise data-max-bytes if it is set"),
               });
}

bool doctor_memory_is_short(const struct doctor_memory *m) {
    return percent_of(m->used_bytes, m->capacity_bytes) >= MEMORY_WARN_PERCENT;
}

static const char *memory_fix(const struct doctor_memory *m) {
    if (m->key_bytes > m->used_bytes / 2)
        return "idempotency keys hold most of it until their window ends: raise memory-max and "
               "reload, or wait; a shorter window applies to new keys only";
    if (m->overhead_bytes > m->used_bytes / 2)
        return "queues, bindings and causes hold most of it, also when they are empty: raise memory-max and reload, or delete unused queues";
    return "consume or purge the backlog, or raise memory-max and reload";
}

void doctor_check_memory(const struct doctor_memory *m, doctor_found *found, void *ctx) {
    char fact[160];
    uint64_t percent = percent_of(m->used_bytes, m->capacity_bytes);
    if (doctor_memory_is_short(m)) {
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

/* ACME clients renew when a third of the lifetime is left, or earlier. dist/alerts.yml has the same rule. */
bool doctor_certificate_is_expiring(const struct certificate_status *c, int64_t now) {
    const int64_t lifetime_ms = MAX(c->expires_at - c->starts_at, 0);
    return c->expires_at != 0 && c->expires_at - now <= MIN(CERTIFICATE_WARN_MS, lifetime_ms / 4);
}

void doctor_check_certificate(const struct certificate_status *c, int64_t now, doctor_found *found,
                              void *ctx) {
    if (!doctor_certificate_is_expiring(c, now))
        return;
    const int64_t expires_at = c->expires_at;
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

void doctor_check_certificate_names(const struct certificate_status *c, doctor_found *found,
                                    void *ctx) {
    if (c->former_names[0] == '\0')
        return;
    char fact[128 + 2 * CERTIFICATE_NAMES_SIZE];
    snprintf(fact, sizeof fact,
             "the reloaded TLS certificate is for %s, and has none of the former names: %s",
             c->new_names[0] != '\0' ? c->new_names : "no name", c->former_names);
    found(ctx, &(struct finding){
                   .code = "D185",
                   .severity = SEVERITY_CRITICAL,
                   .fact = span_str(fact),
                   .fix = span_str("restore the right certificate and reload; if the new names are "
                                   "intended, reload again or restart the server"),
               });
}
