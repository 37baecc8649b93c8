/* Pairs logged exceptions with their consumer spans, which name the message. The two arrive in separate requests, in
 * either order, so each is remembered for a limited time and within a memory limit. The oldest is dropped first. It has no
 * clock and does no I/O. One thread. */
#pragma once

#include "base/hash_table.h"
#include "protocols/otlp/export.h"

#include <sys/queue.h>

/* A log is exported about when its span is, or earlier. A span is exported only after its job has ended. */
#define OTLP_SPAN_KEPT_MS INT64_C(60000)
#define OTLP_LOG_KEPT_MS INT64_C(300000)
#define OTLP_STORE_BYTES_MAX ((size_t)8 * 1024 * 1024) /* for spans, and again for logs */

struct otlp_store {
    TAILQ_HEAD(otlp_entries, otlp_entry) entries; /* oldest first */
    size_t bytes;
    uint64_t dropped; /* for lack of memory */
};

/* Every exception is eventually counted in one of the last four counters, or in `logs.dropped`. */
struct otlp_matcher {
    struct hash_table table;
    uint64_t seed;
    struct otlp_store spans, logs;
    uint64_t reported, duplicates, without_id, without_span;
};

/* The origin of a record, and the destination of its exception. */
struct otlp_sender {
    uint64_t credential; /* records of different credentials are never paired */
    enum err (*report)(void *ctx, const struct otlp_target *t, const struct otlp_exception *e);
    void *ctx;
};

void otlp_matcher_init(struct otlp_matcher *m, uint64_t seed);
void otlp_matcher_release(struct otlp_matcher *m);

/* Calls `report` at most once. If that fails, returns its error and changes nothing, so the record can be sent again. */
enum err otlp_matcher_add(struct otlp_matcher *m, const struct otlp_record *r,
                          const struct otlp_sender *sender, int64_t now) MUST_CHECK;
/* Forgets expired records, and returns the next expiry or TIME_NEVER. */
int64_t otlp_matcher_expire(struct otlp_matcher *m, int64_t now);
